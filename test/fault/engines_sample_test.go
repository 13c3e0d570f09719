// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/faultdisk"
)

// sampleLimits allow for a busy machine. The guaranteed times are asserted in virtual time.
var sampleLimits = baddisk.Limits{Outage: 30 * time.Second, Naming: processWriteTime, Recovery: processConvergeTime, Noisy: true}

// TestDiskSample runs cells of cluster.TestDiskSweep with real processes, TLS and ext4. HOLDFAST_SWEEP=sample draws one
// cell for each fault, and HOLDFAST_SWEEP=all leaves the selection to -run.
//
//holdfast:suite testbaddisk-processes
func TestDiskSample(t *testing.T) {
	selection := os.Getenv("HOLDFAST_SWEEP")
	if selection == "" {
		t.Skip("run by make testbaddisk-processes")
	}
	if err := faultdisk.Available(); err != nil {
		t.Skip(err)
	}
	// The test itself cannot change a file system that hangs.
	cells := slices.DeleteFunc(baddisk.Cells(), func(c baddisk.Cell) bool { return c.Failover && c.Disk == baddisk.Data && !c.PowerCut })
	seed := number(t, "HOLDFAST_FAULT_SEED", uint64(rand.Uint32()))
	drawn := map[baddisk.Fault]bool{}
	for i, cell := range shuffled(rand.New(rand.NewPCG(seed, 0)), cells) {
		if drawn[cell.Fault] && selection != "all" {
			continue
		}
		drawn[cell.Fault] = true
		t.Run(cell.String(), func(t *testing.T) {
			es := newEngines(t, "")
			es.cell = &cell
			es.partitions = cell.Partitions()
			es.start(t, seed, minServers)
			s := &sample{es: es, restart: map[string]func(){}}
			defer s.finish(t, seed+uint64(i))
			baddisk.Run(t, cell, s, sampleLimits)
		})
	}
}

// sample implements baddisk.Cluster with real processes.
type sample struct {
	es      *engines
	restart map[string]func() // by stopped server
	ends    []func()          // of the faults; may be called again
}

// finish ends the faults of a cell that was aborted, and saves the logs of one that has failed.
func (s *sample) finish(t *testing.T, id uint64) {
	for _, end := range s.ends {
		end()
	}
	s.es.background.Wait()
	if t.Failed() {
		s.es.fail("%s has failed", t.Name())
	}
	s.es.report(t, id)
}

func (s *sample) Servers() (all []baddisk.Server) {
	for _, e := range s.es.servers() {
		dirs := map[baddisk.Disk]string{baddisk.Data: e.storeDir("default"), baddisk.Side: e.side}
		if len(s.es.partitions) > 1 {
			dirs[baddisk.Side] = e.storeDir(s.es.partitions[1])
		}
		all = append(all, baddisk.Server{Name: e.name, Dirs: dirs})
	}
	return all
}

func (s *sample) Observe() (all []health.Node) {
	for _, e := range s.es.servers() {
		all = append(all, e.observe())
	}
	return all
}

func (e *engine) observe() health.Node {
	ctx, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
	defer cancel()
	report, err := e.api.Stores(ctx)
	if err == nil {
		return health.Node{Name: e.name, Engine: health.Running, Report: &report}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return health.Node{Name: e.name, Engine: health.Exited, Reason: e.mu.lastExit}
}

func (s *sample) Set(ctx context.Context, setting, value string) error {
	return s.es.all[0].api.SetSettings(ctx, map[string]*string{setting: &value})
}

func (s *sample) Put(ctx context.Context, server, partition, key, value string) error {
	ctx, cancel := context.WithTimeout(ctx, processRequestTime)
	defer cancel()
	return s.es.named(server).api.Put(ctx, key, []byte(value), api.Write{Partition: partition})
}

func (s *sample) List(ctx context.Context, server, partition string) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, processRequestTime)
	defer cancel()
	pairs, _, err := s.es.named(server).api.List(ctx, "", api.Read{Partition: partition, Consistency: api.Stale})
	values := map[string]string{}
	for _, p := range pairs {
		values[p.Key] = string(p.Value)
	}
	return values, err
}

// Snapshot causes the cluster's first snapshots.
func (s *sample) Snapshot() error {
	running := slices.DeleteFunc(slices.Clone(s.es.servers()), func(e *engine) bool { return s.restart[e.name] != nil })
	for i := range snapshotThreshold {
		if err := s.Put(context.Background(), running[0].name, "default", "padding", fmt.Sprint(i)); err != nil {
			return err
		}
	}
	lacksSnapshot := func(e *engine) bool {
		found, _ := filepath.Glob(filepath.Join(e.raftDir("default"), "snapshots", "*", "meta.crc")) // the pattern is valid
		return len(found) == 0
	}
	if !poll(processWriteTime, func() bool { return !slices.ContainsFunc(running, lacksSnapshot) }) {
		return errors.New("a server has taken no snapshot")
	}
	return nil
}

func (s *sample) signal(e *engine, signal syscall.Signal) {
	if s.restart[e.name] == nil {
		s.restart[e.name] = s.es.down(signal, e)
	}
}

func (s *sample) awaitExit(e *engine) {
	if !poll(processConvergeTime, func() bool { return e.current() == nil }) {
		s.es.fail("%s does not exit", e.name)
	}
}

func (s *sample) Stop(server string) {
	s.signal(s.es.named(server), syscall.SIGTERM)
	s.awaitExit(s.es.named(server))
}

func (s *sample) Start(server string) {
	if restart := s.restart[server]; restart != nil {
		delete(s.restart, server)
		restart()
	}
}

func (s *sample) CutPower() {
	for _, e := range s.es.servers() {
		s.signal(e, syscall.SIGKILL)
	}
	var err error
	for _, d := range s.es.devices {
		err = errors.Join(err, d.CutPower())
	}
	for _, e := range s.es.servers() {
		s.awaitExit(e)
	}
	for _, d := range s.es.devices {
		fault := d.Fault()
		err = errors.Join(err, d.PowerOn(), d.Set(fault))
	}
	if err != nil {
		s.es.fail("cutting the power: %v", err)
	}
}

// Impair cannot see the engine's calls. A fault without an effect fails rule 3 instead.
func (s *sample) Impair(server string, d baddisk.Disk, f baddisk.Fault) func() bool {
	e := s.es.named(server)
	var end func()
	if f == baddisk.Stall { // a frozen file system would keep a killed process through a power cut
		e.addDiskFaults(1)
		end = s.es.impair(e.point(d), faultdisk.Fault{Stall: true})
	} else {
		end = e.impair(d, f, baddisk.SlowFlush)
	}
	end = sync.OnceFunc(end)
	s.ends = append(s.ends, end)
	return func() bool {
		end()
		return true
	}
}

func (s *sample) Damage(server string, _ baddisk.Fault, change func()) {
	e := s.es.named(server)
	e.addDiskFaults(1) // the four rules judge its exits
	// Each append moves bbolt's last page, so the damage could otherwise hit only outdated copies of it.
	e.signal(syscall.SIGSTOP)
	defer e.signal(syscall.SIGCONT)
	change()
}
