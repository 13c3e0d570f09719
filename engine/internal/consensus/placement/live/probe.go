// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package live

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/socket"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/placement"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// A connection of kind peernet.KindProbe carries pairs of a request and a response, as messages of package peernet. It has
// no other traffic, so a probe never waits behind log entries.

const (
	// idleTimeout is how long an accepted connection waits for the next request.
	idleTimeout = 30 * time.Second
	// The kernel's smoothed round-trip time lags, because each packet moves it by only an eighth of a change. A probe that
	// takes laggingBy longer than that estimate is therefore repeated immediately, up to maxRepeats times in a row. If the
	// cause was a busy process instead, the only cost is a few extra probes.
	laggingBy  = 50 * time.Millisecond
	maxRepeats = 7
)

type request struct {
	// History is set just before a transfer to the receiver.
	History *placement.History `json:"history,omitempty"`
	// TestDisk makes the receiver write to its log before it responds. With IfFit it does so only if it is fit to lead.
	TestDisk bool `json:"test_disk,omitempty"`
	IfFit    bool `json:"if_fit,omitempty"`
}

type response struct {
	Report  placement.Report   `json:"report"`
	History placement.History  `json:"history,omitzero"`
	Disk    placement.DiskTest `json:"disk,omitzero"`
}

// startProbe probes a server until ctx is done or stop is called.
func (p *Placer) startProbe(ctx context.Context, to peernet.Peer) (stop context.CancelFunc) {
	ctx, stop = context.WithCancel(ctx)
	checks := make(chan *check) // Check → this goroutine; unbuffered; never closed
	p.mu.Lock()
	p.mu.checks[to] = checks
	p.mu.Unlock()
	p.r.Spawn(func() {
		defer p.forget(to, checks)
		for {
			err := p.probe(ctx, to, checks)
			p.markLost(raft.ServerID(to.ID))
			select {
			case <-time.After(interval):
			case c := <-checks:
				c.finish(nil, err)
			case <-ctx.Done():
				return
			}
		}
	})
	return stop
}

// markLost records that a server has stopped responding. Its last report is kept, because it may explain why.
func (p *Placer) markLost(id raft.ServerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last, ok := p.mu.reports[id]; ok {
		last.lost = true
		p.mu.reports[id] = last
	}
}

func (p *Placer) forget(to peernet.Peer, checks chan *check) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.mu.reports, raft.ServerID(to.ID))
	if p.mu.checks[to] == checks {
		delete(p.mu.checks, to)
	}
}

// probe connects to a server and probes it until that fails.
func (p *Placer) probe(ctx context.Context, to peernet.Peer, checks <-chan *check) error {
	conn, err := p.opts.Endpoint.Dial(ctx, to, peernet.KindProbe)
	if err != nil {
		return err
	}
	defer closeWith(ctx, conn)()
	tick := time.NewTimer(alignedtick.Until(interval))
	defer tick.Stop()
	for repeats := 0; ; {
		logged := p.r.LogBytes()
		got, took, err := exchange(conn, request{})
		if err != nil {
			return err
		}
		p.adopt(got.History)
		p.mu.Lock()
		p.mu.meter.Add(time.Now(), to.ID, took.network)
		p.mu.reports[raft.ServerID(to.ID)] = received{report: got.Report, at: time.Now(), logged: logged}
		p.mu.Unlock()
		if repeats = took.repeats(repeats); repeats > 0 {
			continue
		}
		select {
		case <-tick.C:
			tick.Reset(alignedtick.Until(interval))
		case c := <-checks:
			got, _, err := exchange(conn, request{TestDisk: true, IfFit: c.ifFit})
			if c.finish(&got, err); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// announce sends the history to a server, and returns its current report.
func (p *Placer) announce(ctx context.Context, to peernet.Peer, h placement.History) (placement.Report, error) {
	conn, err := p.opts.Endpoint.Dial(ctx, to, peernet.KindProbe)
	if err != nil {
		return placement.Report{}, err
	}
	defer closeWith(ctx, conn)()
	got, _, err := exchange(conn, request{History: &h})
	return got.Report, err
}

// A roundTrip is the duration of a probe.
type roundTrip struct {
	elapsed time.Duration
	// network is the kernel's measurement if that is lower. It does not include how long either process waited for a CPU.
	network time.Duration
}

// repeats returns done+1 if the probe should be repeated immediately, and 0 otherwise. done is the number of repetitions
// so far.
func (r roundTrip) repeats(done int) int {
	if done == maxRepeats || r.elapsed < r.network+laggingBy {
		return 0
	}
	return done + 1
}

// exchange sends one request and returns the response.
func exchange(conn net.Conn, req request) (got response, took roundTrip, err error) {
	start := time.Now()
	timeout := peernet.HandshakeTimeout
	if req.TestDisk {
		timeout += diskTestTimeout
	}
	if err := conn.SetDeadline(start.Add(timeout)); err != nil {
		return got, took, err
	}
	if err := peernet.WriteMessage(conn, req); err != nil {
		return got, took, err
	}
	if err := peernet.ReadMessage(conn, &got); err != nil {
		return got, took, err
	}
	took.elapsed = time.Since(start)
	took.network = took.elapsed
	if kernel, ok := socket.RoundTrip(peernet.Socket(conn)); ok {
		took.network = min(took.elapsed, kernel)
	}
	return got, took, nil
}

// accept takes ownership of a connection and responds to its probes.
func (p *Placer) accept(conn net.Conn, _ string) {
	if !p.r.Spawn(func() {
		defer closeWith(p.r.Context(), conn)()
		serve(conn, p.respond)
	}) {
		_ = conn.Close() // the replica is shutting down
	}
}

// serve responds to requests until the connection fails. The peer then reconnects.
func serve(conn net.Conn, respond func(request) response) {
	for {
		socket.AckPromptly(peernet.Socket(conn))
		var req request
		if conn.SetDeadline(time.Now().Add(idleTimeout)) != nil || peernet.ReadMessage(conn, &req) != nil || peernet.WriteMessage(conn, respond(req)) != nil {
			return
		}
	}
}

func (p *Placer) respond(req request) response {
	if req.History != nil {
		p.adopt(*req.History)
		p.refresh()
	}
	var disk placement.DiskTest
	if req.TestDisk {
		disk = p.testDisk(req.IfFit)
	}
	store := p.r.Condition() // a disk can fill between two refreshes
	left := p.r.Log().SpaceReport()
	p.mu.Lock()
	defer p.mu.Unlock()
	report := p.mu.own
	report.Store = store
	report.Space = &left
	return response{Report: report, History: p.historyLocked(), Disk: disk}
}

// closeWith closes a connection when ctx is done or the returned function is called.
func closeWith(ctx context.Context, conn net.Conn) func() {
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	return func() {
		stop()
		_ = conn.Close() // every response was read or is no longer needed
	}
}
