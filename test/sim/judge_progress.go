// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

func (w *world) write(ctx context.Context, s *machine, partition string) error {
	if err := s.api.Put(ctx, judge.ProbeKey, nil, api.Write{Partition: partition}); err != nil {
		return fmt.Errorf("writing to %s at %s: %w", partition, s.name, err)
	}
	return nil
}

// writeAll writes to every partition through one node.
func (w *world) writeAll(ctx context.Context, s *machine) error {
	for _, p := range w.config.Partitions() {
		if err := w.write(ctx, s, p); err != nil {
			return err
		}
	}
	return nil
}

// monitor checks progress and the servers' alarms every second, until stop is called.
func (w *world) monitor() (stop func()) {
	var running sync.WaitGroup
	end := make(chan struct{})
	for _, partition := range w.config.Partitions() {
		w.setCommitted(partition, time.Now())
		p := &prober{w: w, partition: partition, probes: &running}
		running.Go(func() { judge.Every(time.Second, end, p.check) })
	}
	running.Go(func() { judge.Every(time.Second, end, w.judgeAlarms) })
	running.Go(func() { judge.Every(time.Second, end, w.judgeStalls) })
	running.Go(func() { judge.Every(time.Second, end, w.judgeRejoins) })
	running.Go(func() { judge.Every(time.Second, end, (&statusJudge{w: w}).check) })
	running.Go(func() { judge.Every(time.Second, end, (&voteJudge{w: w}).check) })
	running.Go(func() { judge.Every(readInterval, end, newReadJudge(w, &running).check) })
	running.Go(func() { judge.Every(neighbourInterval, end, w.judgeNeighbours) })
	running.Go(func() { w.judgeFleetLoad(end) })
	running.Go(func() { w.claims().Judge(end) })
	return func() {
		close(end)
		running.Wait()
	}
}

// prober checks that a partition commits writes whenever a majority of its voters is healthy and connected.
type prober struct {
	w         *world
	partition string
	probes    *sync.WaitGroup
	turn      int
	current   []api.RaftServer // the configuration last seen on a leader
}

func (p *prober) check() {
	w, now := p.w, time.Now()
	if leader := w.leader(p.partition); leader != nil {
		p.current = leader.configuration(p.partition)
	}
	bound := w.progressTime() + electionFlushes*w.slowestFlush(w.committed(p.partition))
	if since := now.Add(-bound); w.committed(p.partition).Before(since) && !w.Failed() {
		if group := p.majoritySince(since); group != nil {
			w.Fail("%v have been a healthy, connected majority of %s for %v, and no write succeeded\n%s", namesOf(group), p.partition, bound, w.describe(group))
		}
	}
	healthy := w.healthySince(now)
	if len(healthy) == 0 {
		return
	}
	p.turn++
	to := healthy[p.turn%len(healthy)]
	p.probes.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), judge.RequestTime)
		defer cancel()
		if w.write(ctx, to, p.partition) == nil {
			w.setCommitted(p.partition, now)
		}
	})
}

// electionFlushes is how many flushes in sequence an election and the first write may add to progressTime.
const electionFlushes = 20

// slowPeriod is a time in which some disk was slow.
type slowPeriod struct {
	flush time.Duration
	ended time.Time // zero while it lasts
}

// expectFlushes tells the judge that flushes are slow until end is called.
func (w *world) expectFlushes(flush time.Duration) (end func()) {
	w.state.Lock()
	defer w.state.Unlock()
	p := &slowPeriod{flush: flush}
	w.state.slow = append(w.state.slow, p)
	return func() {
		w.state.Lock()
		defer w.state.Unlock()
		p.ended = time.Now()
	}
}

// slowestFlush returns the longest flush time of any slow disk since t.
func (w *world) slowestFlush(t time.Time) (flush time.Duration) {
	w.state.Lock()
	defer w.state.Unlock()
	for _, p := range w.state.slow {
		if p.ended.IsZero() || p.ended.After(t) {
			flush = max(flush, p.flush)
		}
	}
	return flush
}

// claims returns the judge of the nodes' readiness and health reports.
func (w *world) claims() *judge.Claims {
	c := &judge.Claims{Journal: w.Journal, Partitions: w.config.Partitions(), Bound: judge.ClaimTime * time.Duration(w.config.Heartbeat().Seconds())}
	for _, s := range w.all {
		c.Nodes = append(c.Nodes, &judge.Claimant{Name: s.name, Client: s.isClient(), API: s.api, Endpoint: w.endpoint(s.name), Member: func() bool {
			return slices.Contains(w.nodes(), s) && !s.abandoned.Load()
		}})
	}
	return c
}

func (w *world) healthySince(t time.Time) []*machine {
	return slices.DeleteFunc(w.members(), func(s *machine) bool { return !s.healthySince(t) || s.abandoned.Load() || s.quarantined() })
}

// majoritySince returns servers that have been healthy and connected since t and are able to elect a leader, or nil.
// A membership change may be uncommitted, so they must be a majority both of the last leader's configuration and of
// the one in the most complete log among them.
func (p *prober) majoritySince(t time.Time) []*machine {
	healthy := p.w.healthySince(t)
	for subset := 1; subset < 1<<len(healthy); subset++ {
		var group []*machine
		for i, s := range healthy {
			if subset&(1<<i) != 0 {
				group = append(group, s)
			}
		}
		if !p.w.connectedSince(group, t) || !p.isMajority(group, p.current) {
			continue
		}
		best := slices.MaxFunc(group, func(a, b *machine) int { return slices.Compare(a.lastEntry(p.partition), b.lastEntry(p.partition)) })
		if p.isMajority(group, best.configuration(p.partition)) {
			return group
		}
	}
	return nil
}

// isMajority reports whether a group consists of voters that still have their logs, and includes more than half of all
// voters.
func (p *prober) isMajority(group []*machine, configuration []api.RaftServer) bool {
	voters, present := 0, 0
	for _, m := range configuration {
		if !m.Voter {
			continue
		}
		voters++
		if slices.Contains(group, p.w.byName[m.Node]) && !p.w.wiped(p.partition, m) {
			present++
		}
	}
	return present == len(group) && 2*present > voters
}

func (w *world) connectedSince(group []*machine, t time.Time) bool {
	for _, a := range group {
		for _, b := range group {
			if !w.net.ClearSince(virtual.Way{From: a.name, To: b.name}, t) {
				return false
			}
		}
	}
	return true
}

func (w *world) committed(partition string) time.Time {
	w.state.Lock()
	defer w.state.Unlock()
	return w.state.committed[partition]
}

func (w *world) setCommitted(partition string, sent time.Time) {
	w.state.Lock()
	defer w.state.Unlock()
	if sent.After(w.state.committed[partition]) {
		w.state.committed[partition] = sent
	}
}

// awaitProbe waits until a new probe has succeeded in every partition, or the limit has passed.
func (w *world) awaitProbe(limit time.Duration) {
	began := time.Now()
	poll(limit, func() bool {
		return w.Failed() || !slices.ContainsFunc(w.config.Partitions(), func(p string) bool { return w.committed(p).Before(began) })
	})
}

// describe shows the raft state of servers, for a finding.
func (w *world) describe(servers []*machine) string {
	var b strings.Builder
	for _, s := range servers {
		if n := s.running(); n != nil {
			status := n.Stores()
			for _, p := range status.Partitions() {
				fmt.Fprintf(&b, "  %s in %s: %s, term %d, last index %d, waiting %q, members %v\n", s.name, p.Name, p.State, p.Term, p.LastIndex, p.Waiting, memberIDs(s.configuration(p.Name)))
			}
		}
	}
	return b.String()
}

// memberIDs lists the members of a configuration, with non-voters in parentheses.
func memberIDs(configuration []api.RaftServer) (ids []string) {
	for _, m := range configuration {
		if !m.Voter {
			m.ID = "(" + m.ID + ")"
		}
		ids = append(ids, m.ID)
	}
	return ids
}

// progressTime is how long a connected majority may take to commit a write: 30 s with the default timing.
// It allows for a raft RPC that times out (10 s), raft's longest backoff (10 s) and several elections.
func (w *world) progressTime() time.Duration { return 20*time.Second + 10*w.config.Heartbeat() }

// judgeElections requires that no election takes place while all disks are equally slow, and nothing else is wrong. Call it
// when such a fault begins, and the result when it ends.
func (w *world) judgeElections() (end func()) {
	elections := w.unplanned.Load()
	return func() {
		if n := w.unplanned.Load() - elections; n > 0 && w.begun.Load() == 1 {
			w.Fail("%d elections while all disks were equally slow, and nothing else was wrong", n)
		}
	}
}
