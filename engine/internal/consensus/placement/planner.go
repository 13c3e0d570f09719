// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package placement

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/space"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

const (
	// A quorum latency is better than another if it is lower by minGain and by 1/minGainDivisor of the other.
	minGain        = 10 * time.Millisecond
	minGainDivisor = 5
	// slowBy is how far a leader's quorum latency must be above its usual one to count as slow.
	slowBy = 100 * time.Millisecond
)

// A pace is how long the reason for a move must have held (sustain), and how long the target must have been fit (settle).
type pace struct{ sustain, settle time.Duration }

var (
	urgent   = pace{sustain: 4 * time.Second, settle: 10 * time.Second}
	ordinary = pace{sustain: 15 * time.Second, settle: 30 * time.Second}
)

func (r Reason) pace() pace {
	if r == SlowLeader {
		return urgent
	}
	return ordinary
}

// A Report is a server's description of itself.
type Report struct {
	Measurement

	Policy   options.LeaderPlacement `json:"policy"` // with defaults
	Locality string                  `json:"locality,omitempty"`
	Uptime   time.Duration           `json:"uptime"`
	// Unfit is why the server should not become leader. If it is empty, FitFor is how long the server has been fit.
	Unfit  string        `json:"unfit,omitempty"`
	FitFor time.Duration `json:"fit_for,omitempty"`
	// Fitness grades Unfit, and Store is the verdict on the server's store.
	Fitness Fitness       `json:"fitness,omitempty"`
	Store   api.Condition `json:"store,omitzero"`
	// Space is set in the response to a probe.
	Space *space.Report `json:"space,omitempty"`
}

// A Voter is a server as the leader sees it.
type Voter struct {
	ID string
	// Report is zero unless Reports is set.
	Report

	Reports bool
	// Down is for how long the server has been unresponsive to raft, or 0.
	Down    time.Duration
	Lagging bool
}

// A Situation is the input of a decision.
type Situation struct {
	Leader  Voter
	Others  []Voter
	History History
}

// A Decision is a move, or no move if To is empty. Why explains either.
type Decision struct {
	To     string
	Reason Reason
	Why    string
}

// Ineligible returns why leadership must not move from a leader to the voter, or the empty string.
func (s *Voter) Ineligible(leader *Voter) string {
	switch {
	case s.Down > 0:
		return "it does not respond"
	case !s.Reports:
		return "it reports no latency"
	case s.Unfit != "":
		return s.Unfit
	case s.Lagging:
		return "it lags behind the leader"
	case s.Policy != leader.Policy:
		return "its leader_placement differs"
	case s.FitFor < urgent.settle: // it may not have probed the other voters yet
		return "it has just started or recovered"
	case s.Latency == 0, s.Peers < leader.Peers:
		return "it reaches too few voters"
	}
	return ""
}

// A Planner makes the decisions of one term of leadership. The zero value is ready to use.
type Planner struct {
	since map[wish]time.Time // when each current wish first appeared, so that a change of the best target restarts no wait
}

// A wish is a move whose reason holds now.
type wish struct {
	to     string
	reason Reason
}

// Next returns the decision for a situation. It must be called regularly, because it tracks for how long each reason has held.
func (p *Planner) Next(now time.Time, v *Situation) Decision {
	wishes, why := v.wishes()
	since := make(map[wish]time.Time, len(wishes))
	for _, w := range wishes {
		since[w] = cmp.Or(p.since[w], now)
	}
	p.since = since
	if len(wishes) == 0 {
		return Decision{Why: why}
	}
	w := wishes[0]
	to := &v.Others[slices.IndexFunc(v.Others, func(s Voter) bool { return s.ID == w.to })]
	why = v.explain(to, w.reason)
	wait := max(w.reason.pace().sustain-now.Sub(since[w]), w.reason.pace().settle-to.FitFor, v.History.backoff(w.reason))
	if wait > 0 {
		return Decision{Why: fmt.Sprintf("moving in %v: %s", (wait + time.Second - 1).Truncate(time.Second), why)}
	}
	return Decision{To: w.to, Reason: w.reason, Why: why}
}

// wishes returns the moves whose reason holds, the best first, or the reason why no move applies.
func (v *Situation) wishes() ([]wish, string) {
	leader := &v.Leader
	if leader.Policy.Mode == options.PlacementOff {
		return nil, "leader placement is off"
	}
	if leader.Latency == 0 {
		return nil, "the leader's quorum latency is unknown"
	}
	lowest := leader.Latency
	var candidates []*Voter
	for i := range v.Others {
		s := &v.Others[i]
		if s.Down == 0 && !s.Reports { // no quorum latency includes this server, so all may be wrong
			return nil, fmt.Sprintf("paused until server %s reports its latency", s.ID)
		}
		lowest = lower(lowest, s.Latency)
		if s.Ineligible(leader) == "" {
			candidates = append(candidates, s)
		}
	}
	// A preferred server loses its rank while it is slow. It regains it at half the thresholds at which it lost it.
	preferred := func(s *Voter) bool {
		if s == leader {
			return leader.Policy.Prefers(s.Locality) && (s.Latency < s.Usual+slowBy || !better(lowest, s.Latency))
		}
		return leader.Policy.Prefers(s.Locality) && (s.Latency < s.Usual+slowBy/2 || s.Latency < lowest+minGain/2)
	}
	slices.SortFunc(candidates, func(a, b *Voter) int {
		if preferred(a) != preferred(b) {
			if preferred(a) {
				return -1
			}
			return 1
		}
		return cmp.Or(cmp.Compare(a.Latency, b.Latency), cmp.Compare(a.ID, b.ID))
	})

	usual, hold := leader.Usual, v.History.hold(leader)
	if hold > 0 {
		usual = max(usual, v.History.Last.Latency) // the operator accepted that latency
	}
	var escapes, improvements []wish
	for _, s := range candidates {
		faster := better(s.Latency, leader.Latency)
		switch {
		case faster && leader.Latency >= usual+slowBy:
			escapes = append(escapes, wish{s.ID, SlowLeader})
		case preferred(s) && !preferred(leader):
			improvements = append(improvements, wish{s.ID, Locality})
		case faster && preferred(s) == preferred(leader):
			improvements = append(improvements, wish{s.ID, Latency})
		}
	}
	unsettled := slices.IndexFunc(v.Others, func(s Voter) bool {
		return s.Down > 0 && s.Down < ordinary.settle || s.Reports && s.Uptime < ordinary.settle
	})
	switch {
	case len(escapes) > 0:
		return escapes, ""
	case hold > 0:
		return nil, fmt.Sprintf("an operator chose this leader, which holds for another %v", hold.Truncate(time.Second))
	case len(improvements) == 0:
		return nil, "no eligible voter is better placed"
	case unsettled >= 0: // as in a rolling restart
		return nil, fmt.Sprintf("paused because server %s has just started or stopped", v.Others[unsettled].ID)
	}
	return improvements, ""
}

// better reports whether quorum latency a is lower than b by enough to justify a move.
func better(a, b time.Duration) bool { return b-a >= max(minGain, b/minGainDivisor) }

func (v *Situation) explain(to *Voter, reason Reason) string {
	if reason == Locality {
		return fmt.Sprintf("server %s is in the preferred locality %s", to.ID, v.Leader.Policy.PreferredLocality)
	}
	why := fmt.Sprintf("server %s reaches a majority in %v, and the leader in %v", to.ID, to.Latency.Round(time.Millisecond), v.Leader.Latency.Round(time.Millisecond))
	if reason == SlowLeader {
		why += fmt.Sprintf(" instead of its usual %v", v.Leader.Usual.Round(time.Millisecond))
	}
	return why
}
