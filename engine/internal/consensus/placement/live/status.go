// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package live

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/placement"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// voters returns all voters, and the view that they are from.
func (p *Placer) voters() ([]placement.Voter, *placement.Situation) {
	p.mu.Lock()
	since := p.mu.leadsSince
	p.mu.Unlock()
	v := p.view(since)
	all := slices.Clone(v.Others)
	if _, votes := p.otherVoters(); votes {
		all = append(all, v.Leader)
	}
	slices.SortFunc(all, func(a, b placement.Voter) int { return cmp.Compare(a.ID, b.ID) })
	return all, v
}

// Status returns the state of leader placement, or nil until raft runs. It reads memory only.
func (p *Placer) Status() *api.LeaderPlacement {
	if !p.r.Running() {
		return nil
	}
	voters, v := p.voters()
	p.mu.Lock()
	defer p.mu.Unlock()
	out := &api.LeaderPlacement{Mode: p.mu.policy.Mode, PreferredLocality: p.mu.policy.PreferredLocality, Decision: p.mu.decision, Voters: []api.PlacementVoter{}}
	leader := p.r.LeaderInfo().ID
	for _, s := range voters {
		voter := api.PlacementVoter{ID: s.ID, Locality: s.Locality, QuorumLatencyMS: milliseconds(s.Latency)}
		if s.ID != leader {
			voter.Ineligible = s.Ineligible(&v.Leader)
		}
		out.Voters = append(out.Voters, voter)
	}
	if m := p.mu.history.Last; m.To != "" {
		out.LastMove = &api.LeaderMove{At: p.mu.historyAt.Add(-m.Age), From: m.From, To: m.To, Reason: string(m.Reason)}
	}
	return out
}

// Problem reports a preferred locality that no voter has. It returns nil unless all voters report theirs.
func (p *Placer) Problem() *api.Problem {
	if !p.r.Running() {
		return nil
	}
	voters, v := p.voters()
	policy := v.Leader.Policy
	if policy.Mode == options.PlacementOff || policy.PreferredLocality == "" || len(voters) == 0 ||
		slices.ContainsFunc(voters, func(s placement.Voter) bool { return !s.Reports || policy.Prefers(s.Locality) }) {
		return nil
	}
	return &api.Problem{
		What: "no voter is in the preferred locality", Why: fmt.Sprintf("leader_placement.preferred_locality is %q", policy.PreferredLocality),
		Next: "Correct it, or set the locality of the servers. An engine adopts a new locality when it restarts",
	}
}

// Departures returns the other servers whose last report was of a faulty store, and that have stopped responding.
func (p *Placer) Departures() (all []api.Departure) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, last := range p.mu.reports {
		if last.lost && health.Faulty(last.report.Store) {
			all = append(all, api.Departure{Node: peernet.NodeOf(string(id)), Partition: p.r.Name(), At: last.at, Condition: last.report.Store})
		}
	}
	slices.SortFunc(all, func(a, b api.Departure) int { return cmp.Compare(a.Node, b.Node) })
	return all
}

type metrics struct {
	latency *telemetry.Series
	moves   map[placement.Reason]*telemetry.Series
}

func newMetrics(partition string) metrics {
	sink, at := telemetry.Process(), telemetry.Label{Name: "partition", Value: partition}
	m := metrics{latency: sink.Gauge("placement.quorum_latency", at), moves: map[placement.Reason]*telemetry.Series{}}
	for _, reason := range []placement.Reason{placement.Latency, placement.Locality, placement.SlowLeader, placement.Manual} {
		m.moves[reason] = sink.Counter("placement.transfers", at, telemetry.Label{Name: "reason", Value: string(reason)})
	}
	return m
}

func (m metrics) measure(own *placement.Report) { m.latency.Set(milliseconds(own.Latency)) }

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
