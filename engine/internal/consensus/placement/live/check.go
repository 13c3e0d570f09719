// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package live

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/placement"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/space"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// A check travels on the open connection of the probes. A path that drops large packets may not let a new TLS handshake pass.

// diskTestTimeout is how long a server waits for its test write.
const diskTestTimeout = 10 * time.Second

var errNotProbed = errors.New("the server is not being probed yet")

// A check is a request to the goroutine that probes a server.
type check struct {
	ifFit  bool
	result placement.Check
	err    error
	done   chan struct{} // closed by finish
}

// finish completes a check with a response, or with the error of the connection.
func (c *check) finish(got *response, err error) {
	c.err = err
	if err == nil {
		c.result = placement.Check{Report: got.Report, Disk: got.Disk}
	}
	close(c.done)
}

// Reported implements replica.Checker.
func (p *Placer) Reported(id raft.ServerID) placement.Fitness {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.mu.reports[id]
	return last.report.Fitness
}

// Space implements replica.Checker.
func (p *Placer) Space(id raft.ServerID) space.Follower {
	p.mu.Lock()
	last := p.mu.reports[id]
	p.mu.Unlock()
	f := space.Follower{Name: peernet.NodeOf(string(id))}
	if time.Since(last.at) > placement.Window {
		return f
	}
	f.Absent = last.report.Store.Blocked
	f.Full = last.report.Store.Full
	f.Report = last.report.Space
	f.Sent = p.r.LogBytes() - last.logged
	return f
}

// Check implements replica.Checker.
func (p *Placer) Check(ctx context.Context, s raft.Server, ifFit bool) (placement.Check, error) {
	p.mu.Lock()
	checks := p.mu.checks[peerOf(s)]
	p.mu.Unlock()
	if checks == nil {
		return placement.Check{}, errNotProbed
	}
	ctx, cancel := context.WithTimeout(ctx, diskTestTimeout) // the probe may have stopped
	defer cancel()
	c := &check{ifFit: ifFit, done: make(chan struct{})}
	select {
	case checks <- c:
		<-c.done
		return c.result, c.err
	case <-ctx.Done():
		return placement.Check{}, ctx.Err()
	}
}

// testDisk writes to this server's log, and updates its report.
func (p *Placer) testDisk(ifFit bool) placement.DiskTest {
	fitness, _ := p.fitness()
	test := placement.DiskTest{Skipped: ifFit && fitness != placement.Fit}
	if !test.Skipped {
		ctx, cancel := context.WithTimeout(p.r.Context(), diskTestTimeout)
		defer cancel()
		took, err := p.r.TestDisk(ctx)
		test.Written, test.Took = err == nil, took
	}
	test.Last = p.r.Raft().LastPosition()
	p.refresh()
	return test
}
