// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package live runs leader placement for one partition of a server. It probes the other servers, shares this server's
// report and the history of transfers with them, and transfers leadership when package placement decides so. It stores
// nothing: a restarted server receives the history from the others.
package live

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/placement"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/replica"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// interval is the time between two probes of a server, and between two decisions.
const interval = time.Second

// Options configure a Placer.
type Options struct {
	Endpoint *peernet.Endpoint
	Policy   options.LeaderPlacement
	Locality string
	// DownAfter is how long a follower may be silent before it counts as unresponsive.
	DownAfter time.Duration
	// Fitness returns how well this node could lead, apart from its replica, and the reason unless it is fit. It must not block.
	Fitness func() (placement.Fitness, string)
	// OnLatency receives this server's quorum latency every second, or 0 while it is unknown. It must not block.
	OnLatency func(time.Duration)
}

// A Placer is safe for concurrent use. Its goroutines belong to the replica.
type Placer struct {
	r       *replica.Replica
	opts    Options
	started time.Time
	metrics metrics

	mu struct {
		sync.Mutex
		policy    options.LeaderPlacement
		meter     placement.Meter
		own       placement.Report
		unfitAt   time.Time // when this server was last seen unfit
		reports   map[raft.ServerID]received
		checks    map[peernet.Peer]chan *check // of the running probes
		history   placement.History            // as of historyAt
		historyAt time.Time
		// leadsSince and decision are zero unless this server leads.
		leadsSince time.Time
		decision   string
	}
}

type received struct {
	report placement.Report
	at     time.Time
	logged int64 // this server's Replica.LogBytes at that time
	lost   bool  // a probe has failed since
}

// New returns the placer of a replica that has not started.
func New(r *replica.Replica, o Options) *Placer {
	p := &Placer{r: r, opts: o, started: time.Now(), metrics: newMetrics(r.Name())}
	p.mu.policy, p.mu.unfitAt, p.mu.reports = o.Policy.WithDefaults(), p.started, map[raft.ServerID]received{}
	p.mu.checks = map[peernet.Peer]chan *check{}
	r.UseChecker(p)
	r.Use(feature.Hooks{Run: p.run, Lead: p.lead})
	return p
}

// SetPolicy replaces the policy.
func (p *Placer) SetPolicy(policy options.LeaderPlacement) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.policy = policy.WithDefaults()
	p.mu.own.Policy = p.mu.policy
}

// run keeps this server's report current, and one probe running for each other server, until ctx is done.
func (p *Placer) run(ctx context.Context) {
	p.refresh()
	p.opts.Endpoint.Handle(peernet.KindProbe, p.r.ID(), p.accept)
	probes := map[peernet.Peer]context.CancelFunc{}
	for {
		var others []peernet.Peer
		for _, s := range p.r.Raft().Servers() {
			if string(s.ID) != p.r.ID() {
				others = append(others, peerOf(s))
			}
		}
		for _, to := range others {
			if probes[to] == nil {
				probes[to] = p.startProbe(ctx, to)
			}
		}
		for to, stop := range probes {
			if !slices.Contains(others, to) {
				stop()
				delete(probes, to)
			}
		}
		select {
		case <-alignedtick.Next(interval):
			p.refresh()
		case <-ctx.Done():
			return
		}
	}
}

func peerOf(s raft.Server) peernet.Peer {
	return peernet.Peer{ID: string(s.ID), Addr: string(s.Address)}
}

// otherVoters returns the other voters sorted by ID, and whether this server votes.
func (p *Placer) otherVoters() (others []string, votes bool) {
	for _, s := range p.r.Raft().Servers() {
		switch {
		case s.Suffrage != raft.Voter:
		case string(s.ID) == p.r.ID():
			votes = true
		default:
			others = append(others, string(s.ID))
		}
	}
	slices.Sort(others)
	return others, votes
}

// fitness returns how well this server could lead, and the reason unless it is fit.
func (p *Placer) fitness() (placement.Fitness, string) {
	node, nodeReason := p.opts.Fitness()
	if _, votes := p.otherVoters(); !votes && node < placement.Leaving {
		node, nodeReason = placement.Leaving, "it does not vote"
	}
	own, reason := p.r.Fitness()
	if node >= own {
		return node, nodeReason
	}
	return own, reason
}

// refresh updates this server's report.
func (p *Placer) refresh() {
	others, _ := p.otherVoters()
	fitness, unfit := p.fitness()
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if unfit != "" {
		p.mu.unfitAt = now
	}
	p.mu.own = placement.Report{
		Measurement: p.mu.meter.Measure(now, others), Policy: p.mu.policy, Locality: p.opts.Locality,
		Uptime: now.Sub(p.started), Unfit: unfit, FitFor: now.Sub(p.mu.unfitAt), Fitness: fitness,
	}
	p.metrics.measure(&p.mu.own)
	p.opts.OnLatency(p.mu.own.Latency)
}

// view returns the voters with this server in the place of the leader. The parameter since is when this server started to
// lead. If it is zero, nothing is known about replication.
func (p *Placer) view(since time.Time) *placement.Situation {
	others, _ := p.otherVoters()
	v := &placement.Situation{Others: make([]placement.Voter, len(others))}
	now, commit := time.Now(), p.r.Raft().Load().CommitIndex()
	for i, id := range others {
		s := &v.Others[i]
		if s.ID = id; since.IsZero() {
			continue
		}
		ack := p.r.Transport().Ack(raft.ServerID(id))
		if silent := min(now.Sub(ack.Sent), now.Sub(since)); silent > p.opts.DownAfter {
			s.Down = silent
		}
		s.Lagging = commit > ack.Last+health.MaxLag
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	v.Leader, v.History = placement.Voter{ID: p.r.ID(), Report: p.mu.own, Reports: true}, p.historyLocked()
	for i := range v.Others {
		s := &v.Others[i]
		if got := p.mu.reports[raft.ServerID(s.ID)]; now.Sub(got.at) <= placement.Window {
			s.Report, s.Reports = got.report, true
		}
	}
	return v
}

func (p *Placer) historyLocked() placement.History {
	return p.mu.history.After(time.Since(p.mu.historyAt))
}

// adopt replaces the history with h if that is newer.
func (p *Placer) adopt(h placement.History) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if h.Newer(p.mu.history) {
		p.mu.history, p.mu.historyAt = h, time.Now()
	}
}

// lead decides and moves until the term is over.
func (p *Placer) lead(ctx context.Context, l feature.Leader) {
	defer p.setDecision(time.Time{}, "")
	var planner placement.Planner
	since := time.Now()
	for {
		d := planner.Next(time.Now(), p.view(since))
		p.setDecision(since, d.Why)
		if d.To != "" {
			// The term's context would be canceled by the very success of the transfer.
			if err := p.transfer(p.r.Context(), l.Term(), d); err != nil && ctx.Err() == nil {
				p.r.Logger().Warn("leader placement could not transfer leadership", "to", d.To, "error", err)
			}
			planner = placement.Planner{}
		}
		select {
		case <-alignedtick.Next(interval):
		case <-ctx.Done():
			return
		}
	}
}

func (p *Placer) setDecision(leadsSince time.Time, why string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.leadsSince, p.mu.decision = leadsSince, why
}

// TransferLeader transfers leadership at an operator's request, to the server with an ID or, if that is empty, to the fittest
// voter. The new leader then stays regardless of the policy, for a limited time.
func (p *Placer) TransferLeader(ctx context.Context, id string) error {
	return p.transfer(ctx, p.r.LeaderInfo().Term, placement.Decision{To: id, Reason: placement.Manual, Why: "an operator requested it"})
}

// transfer executes a decision, and records it in the history. The target receives the history first, so that it has it
// even if this server stops right afterwards.
func (p *Placer) transfer(ctx context.Context, term uint64, d placement.Decision) error {
	var before, begun placement.History
	var start time.Time
	err := p.r.TransferLeader(ctx, replica.Transfer{To: d.To, Why: d.Why, Prepare: func(to raft.Server) error {
		p.mu.Lock()
		start, before = time.Now(), p.historyLocked()
		begun = before.Begin(term, placement.Move{From: p.r.ID(), To: string(to.ID), Reason: d.Reason, Latency: p.mu.reports[to.ID].report.Latency, Policy: p.mu.policy})
		p.mu.Unlock()
		p.adopt(begun)
		report, err := p.announce(ctx, peerOf(to), begun)
		switch {
		case d.Reason == placement.Manual: // the operator may choose any server
			return nil
		case err == nil && report.Unfit != "":
			return fmt.Errorf("%w: %s", contract.ErrRefused, report.Unfit)
		}
		return err
	}})
	switch {
	case err == nil:
		p.metrics.moves[d.Reason].Add(1)
		p.r.Logger().Info("leadership was transferred", "to", begun.Last.To, "reason", d.Reason)
	case !start.IsZero() && !errors.Is(err, replica.ErrTransferPending):
		p.adopt(begun.After(time.Since(start)).Fail(before.After(time.Since(start))))
	}
	return err
}
