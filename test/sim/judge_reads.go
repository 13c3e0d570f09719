// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

const (
	// readInterval is the time between the reads at one node during a stall.
	readInterval = 3 * time.Second
	// localReadTime is how long a server may take for both reads, which need no other node and no disk.
	localReadTime = time.Second
	// readsDuringStalls counts the nodes that have answered.
	readsDuringStalls = "DNS queries and stale reads during stalls"
)

// readJudge requires DNS and stale reads while any server's disk hangs or fails.
type readJudge struct {
	w      *world
	probes *sync.WaitGroup
	ready  map[*machine]time.Time // when its current process was first seen ready
}

func newReadJudge(w *world, probes *sync.WaitGroup) *readJudge {
	return &readJudge{w: w, probes: probes, ready: map[*machine]time.Time{}}
}

func (j *readJudge) check() {
	w, now := j.w, time.Now()
	for _, s := range w.members() {
		if !s.servingSince(j.ready[s]) {
			delete(j.ready, s)
		}
		if n := s.running(); n != nil && j.ready[s].IsZero() && n.Ready() == nil {
			j.ready[s] = now
		}
	}
	stalled := func(s *machine) bool { return s.has(func(c *condition) bool { return c.hangs || c.blocks }) }
	if !slices.ContainsFunc(w.members(), stalled) || w.Failed() {
		return
	}
	for _, s := range w.members() {
		if at := j.ready[s]; !at.IsZero() && at.Before(now) { // until then, its state may be empty and its API closed
			j.require(s, localReadTime, func() bool { return w.readable(s, now) })
		}
	}
	// A client node needs a server, and some time to leave one that has failed.
	since := now.Add(-2 * noticeTime)
	sources := slices.DeleteFunc(w.members(), func(s *machine) bool { return j.ready[s].IsZero() || j.ready[s].After(since) })
	for _, x := range w.clients() {
		j.require(x, judge.RequestTime, func() bool {
			serves := func(s *machine) bool { return w.readable(s, since) && w.connectedSince([]*machine{x, s}, since) }
			return w.readable(x, since) && len(sources) == len(w.members()) && !slices.ContainsFunc(sources, func(s *machine) bool { return !serves(s) })
		})
	}
}

// require reads from a node in the background. A failure is a finding if obliged is true before and after the reads.
func (j *readJudge) require(s *machine, limit time.Duration, obliged func() bool) {
	if !obliged() {
		return
	}
	j.probes.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), limit+16*j.w.config.Hop)
		defer cancel()
		err := errors.Join(j.w.readStale(ctx, s), j.w.resolve(ctx, s))
		if err == nil {
			j.w.Count(readsDuringStalls)
			return
		}
		time.Sleep(time.Second) // an engine closes its sockets before it exits, and judgeExit decides whether it may
		if obliged() {
			j.w.Fail("%s does not answer during a stall: %v", s.name, err)
		}
	})
}

// readable reports whether a node has been running and within reach of the applications since t, with data that it may serve.
func (w *world) readable(s *machine, t time.Time) bool {
	there, back := virtual.Way{From: clientMachine, To: s.name}, virtual.Way{From: s.name, To: clientMachine}
	reachable := w.net.ClearSince(there, t) && w.net.ClearSince(back, t)
	excluded := s.removed.Load() || s.abandoned.Load() || s.identity().copied.Load()
	return reachable && s.servingSince(t) && !excluded && !s.isDamaged() && !s.quarantined()
}

func (w *world) readStale(ctx context.Context, s *machine) error {
	client := w.connect(s.name, w.token()) // an older connection may lead to a process that has lost power
	defer client.Close()
	for _, partition := range w.config.Partitions() {
		_, _, err := client.Get(ctx, judge.ProbeKey, api.Read{Consistency: api.Stale, Partition: partition})
		if err != nil && !errors.Is(err, api.ErrNotFound) {
			return fmt.Errorf("a stale read of %s: %w", partition, err)
		}
	}
	return nil
}

// resolve looks a service up. Whether the name exists depends on the workload and the ACLs, but either answer needs the catalog.
func (w *world) resolve(ctx context.Context, s *machine) error {
	reply, err := w.lookUp(ctx, s, "consul")
	if err != nil {
		return err
	}
	if reply.Rcode != dns.RcodeSuccess && reply.Rcode != dns.RcodeNameError {
		return fmt.Errorf("DNS responds with %s", dns.RcodeToString[reply.Rcode])
	}
	return nil
}

// lookUp queries the DNS of a node for the addresses of a service.
func (w *world) lookUp(ctx context.Context, s *machine, service string) (*dns.Msg, error) {
	conn, err := w.endpoint(s.name).DialContext(ctx, "tcp", dnsAddress)
	if err != nil {
		return nil, fmt.Errorf("DNS: %w", err)
	}
	defer conn.Close()
	query := new(dns.Msg).SetQuestion(service+".service.consul.", dns.TypeA)
	reply, _, err := (&dns.Client{Timeout: time.Minute}).ExchangeWithConnContext(ctx, query, &dns.Conn{Conn: conn})
	if err != nil {
		return nil, fmt.Errorf("DNS: %w", err)
	}
	return reply, nil
}
