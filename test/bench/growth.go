// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/load"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baredisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// job is a write workload for one node.
type job struct {
	Keys      int  `json:"keys"`
	ValueSize int  `json:"value_size"`
	Writes    int  `json:"writes"`
	Clients   int  `json:"clients"`
	Plain     bool `json:"net_http"` // one connection per client
}

// A growth is one dimension in which a job is scaled. job(1) returns a tenth of the job, and job(10) the full job.
type growth struct {
	name string
	job  func(tenths int) job
}

var growths = []growth{
	{"keys", func(n int) job { return job{Keys: n * 1e6, ValueSize: 256, Writes: n * 1.2e6, Clients: 256} }},
	{"values", func(n int) job { return job{Keys: 1e4, ValueSize: n * 512 << 10 / 10, Writes: 1.5e4, Clients: 16} }},
	{"connections", func(n int) job { return job{Keys: 1e4, ValueSize: 256, Writes: 3e5, Clients: n * 100, Plain: true} }},
	// A tenth stays below the log's size limit, and the full job writes eight times that limit.
	{"log", func(n int) job { return job{Keys: 1e4, ValueSize: 4096, Writes: n * 5e4, Clients: 64} }},
}

// growthDisk is the disk size in bytes. It fits three snapshots of the largest state, plus the log.
const growthDisk = 40 << 30

// chosenGrowths parses the value of -growth.
func chosenGrowths(list string) ([]growth, error) {
	return choose("-growth", list, growths, func(g growth) string { return g.name })
}

// grown holds the resources that a node used for a job.
type grown struct {
	job
	Write  cell  `json:"write"`
	Memory int64 `json:"memory_bytes"` // peak during the writes
	Disk   int64 `json:"disk_bytes"`   // after the writes
	// Start is the time from starting the process until it returns the last key.
	Start       time.Duration `json:"start_ns"`
	StartMemory int64         `json:"start_memory_bytes"`
	// Bare is the latency of appending one value directly to the node's disk.
	Bare rawResult `json:"bare_disk"`
}

// measureGrowth runs each job at a tenth and at full size, each time on a new node.
func measureGrowth(ctx context.Context, o options) (*growthReport, error) {
	work, remove, err := makeWork()
	if err != nil {
		return nil, err
	}
	defer remove()
	o.nodes, o.diskSize = 1, max(o.diskSize, growthDisk)
	r := &growthReport{Machine: newReport(o, nil).Machine}
	for _, g := range o.growths {
		row := growthRow{Name: g.name}
		if row.Tenth, err = grow(ctx, o, work, g.job(1)); err == nil {
			row.Whole, err = grow(ctx, o, work, g.job(10))
		}
		if err != nil {
			return nil, interrupted(ctx, fmt.Errorf("%s: %w", g.name, err))
		}
		r.Rows = append(r.Rows, row)
	}
	return r, nil
}

func grow(ctx context.Context, o options, work string, j job) (g grown, err error) {
	progress("%d clients write %d bytes %d times to %d keys", j.Clients, j.ValueSize, j.Writes, j.Keys)
	g.job = j
	s := holdfastSystem(o)
	defer s.stop()
	if err := s.start(ctx, o, work); err != nil {
		return g, err
	}
	if err := baredisk.Settle(ctx, o.dir); err != nil { // the previous job has just deleted its image
		return g, err
	}
	if g.Bare, err = appendLoop(ctx, s.disks[0], j.ValueSize, time.Second, true); err != nil {
		return g, err
	}
	g.Write, err = s.run(ctx, o, load.Spec{
		Operation: load.Fill, Keys: j.Keys, Writes: j.Writes, ValueSize: j.ValueSize, Clients: j.Clients, Plain: j.Plain, Timeout: time.Minute,
	})
	if err != nil {
		return g, err
	}
	if g.Write.Errors > 0 {
		return g, fmt.Errorf("%d writes failed, first: %s\n%s", g.Write.Errors, g.Write.FirstError, s.logs())
	}
	used, err := harness.Total(s.processes...)
	if err != nil {
		return g, err
	}
	g.Memory = used.Peak
	s.halt()
	if g.Disk, err = bytesIn(s.disks[0]); err != nil {
		return g, err
	}
	began := time.Now()
	if err := s.launch(o, work); err != nil {
		return g, err
	}
	if err := s.awaitValue(ctx, load.Key(j.Keys-1), j.ValueSize); err != nil {
		return g, err
	}
	g.Start = time.Since(began)
	used, err = harness.Total(s.processes...)
	g.StartMemory = used.Peak
	return g, err
}

// awaitValue waits until the leader returns a key, which implies that it has applied its whole log.
func (s *system) awaitValue(ctx context.Context, key string, size int) error {
	c, err := api.New(api.Config{Addresses: s.endpoints})
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = wait.Poll(ctx, 20*time.Millisecond, 10*time.Minute, func(ctx context.Context) error {
		value, err := c.GetValue(ctx, key, api.Read{})
		switch {
		case err == nil && len(value) == size:
			return nil
		case err == nil || errors.Is(err, api.ErrNotFound):
			return wait.Permanent(fmt.Errorf("after a restart %s has %d bytes, and not %d", key, len(value), size))
		}
		if exited := s.check(); exited != nil {
			return wait.Permanent(errors.Join(err, exited))
		}
		return err
	})
	return err
}

func bytesIn(dir string) (n int64, err error) {
	err = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			n += info.Size()
		}
		return err
	})
	return n, err
}
