// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package placement

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

const ms = time.Millisecond

var epoch = time.Unix(1e9, 0)

// voter returns a healthy voter in its own region, at its usual latency.
func voter(id string, latency time.Duration) Voter {
	return Voter{ID: id, Reports: true, Report: Report{
		Measurement: Measurement{Latency: latency, Usual: latency, Peers: 2},
		Policy:      options.LeaderPlacement{}.WithDefaults(), Locality: "region=" + id + ",zone=1", Uptime: time.Hour, FitFor: time.Hour,
	}}
}

// scene is a situation of three voters, of which a leads.
type scene struct {
	*Situation
	a, b, c *Voter
}

func (s scene) prefer(id string) {
	for _, v := range []*Voter{s.a, s.b, s.c} {
		v.Policy.PreferredLocality = "region=" + id
	}
}

func (s scene) chosenByHand() {
	s.History = s.History.Begin(1, Move{From: "b", To: "a", Reason: Manual, Latency: s.a.Latency, Policy: s.a.Policy})
}

func TestPlanner(t *testing.T) {
	type outcome struct {
		To     string
		Reason Reason
		After  time.Duration
	}
	const s = time.Second
	toB, escape := outcome{"b", Latency, 15 * s}, outcome{"b", SlowLeader, 4 * s}
	// Unless a case changes it, a reaches a majority in 60 ms, b in 20 ms and c in 60 ms.
	for name, tc := range map[string]struct {
		change func(scene)
		want   outcome
		why    string // part of the first explanation
	}{
		"a better voter":        {func(scene) {}, toB, "moving in 15s: server b reaches a majority in 20ms, and the leader in 60ms"},
		"the best of two":       {func(v scene) { v.c.Latency = 10 * ms }, outcome{"c", Latency, 15 * s}, ""},
		"small absolute gain":   {func(v scene) { v.a.Latency, v.b.Latency = 10*ms, ms }, outcome{}, "no eligible voter"},
		"small relative gain":   {func(v scene) { v.b.Latency = 49 * ms }, outcome{}, "no eligible voter"},
		"the least gain":        {func(v scene) { v.b.Latency = 48 * ms }, toB, ""},
		"off":                   {func(v scene) { v.a.Policy.Mode, v.b.Policy.Mode = "off", "off" }, outcome{}, "is off"},
		"unknown own latency":   {func(v scene) { v.prefer("b"); v.a.Latency = 0 }, outcome{}, "unknown"},
		"slow leader":           {func(v scene) { v.a.Latency = 160 * ms }, escape, "instead of its usual 60ms"},
		"everything is slow":    {func(v scene) { v.a.Latency, v.b.Latency, v.c.Latency = 260*ms, 220*ms, 260*ms }, outcome{}, ""},
		"unfit target":          {func(v scene) { v.b.Unfit = "it is stopping" }, outcome{}, ""},
		"lagging target":        {func(v scene) { v.b.Lagging = true }, outcome{}, ""},
		"unresponsive target":   {func(v scene) { v.b.Down = time.Hour }, outcome{}, ""},
		"target is partitioned": {func(v scene) { v.b.Peers = 1 }, outcome{}, ""},
		"target has no quorum":  {func(v scene) { v.b.Latency = 0 }, outcome{}, ""},
		"target's policy":       {func(v scene) { v.b.Policy.Mode = "off" }, outcome{}, ""},
		"target has recovered":  {func(v scene) { v.b.FitFor = 0 }, outcome{"b", Latency, 30 * s}, ""},
		"slow, target restarts": {func(v scene) { v.a.Latency, v.b.FitFor, v.c.Lagging = 260*ms, 0, true }, outcome{"b", SlowLeader, 14 * s}, ""},

		"no report yet":         {func(v scene) { *v.c = Voter{ID: "c"} }, outcome{}, "until server c reports"},
		"a lost voter":          {func(v scene) { *v.c = Voter{ID: "c", Down: time.Hour} }, toB, ""},
		"a voter has stopped":   {func(v scene) { *v.c = Voter{ID: "c", Down: 5 * s} }, outcome{"b", Latency, 40 * s}, "server c has just"},
		"a voter has restarted": {func(v scene) { v.c.Uptime = 0 }, outcome{"b", Latency, 45 * s}, "server c has just"},
		"slow during a rollout": {func(v scene) { v.a.Latency, v.c.Uptime = 260*ms, 0 }, escape, ""},

		"preferred voter":        {func(v scene) { v.prefer("c"); *v.c, v.c.Policy = voter("c", 300*ms), v.a.Policy }, outcome{"c", Locality, 15 * s}, "preferred locality region=c"},
		"preferred leader":       {func(v scene) { v.prefer("a") }, outcome{}, ""},
		"preferred, but unfit":   {func(v scene) { v.prefer("c"); v.c.Unfit = "it is stopping" }, toB, ""},
		"preferred, but slow":    {func(v scene) { v.prefer("c"); v.c.Latency = 110 * ms }, toB, ""},
		"preferred leader slows": {func(v scene) { v.prefer("a"); v.a.Latency = 159 * ms }, outcome{}, ""},
		"preferred leader slow":  {func(v scene) { v.prefer("a"); v.a.Latency = 160 * ms }, escape, ""},
		"best of the preferred":  {func(v scene) { v.prefer("a"); v.c.Locality, v.c.Latency = "region=a", 30*ms }, outcome{"c", Latency, 15 * s}, ""},
		"preferred, all slow": {func(v scene) { v.prefer("c"); v.a.Latency, v.b.Latency, v.c.Latency = 260*ms, 260*ms, 260*ms },
			outcome{"c", Locality, 15 * s}, ""},

		"manual":                   {scene.chosenByHand, outcome{"b", Latency, time.Hour + 15*s}, "an operator chose"},
		"manual, then slow":        {func(v scene) { v.chosenByHand(); v.a.Latency = 160 * ms }, escape, ""},
		"manual, while slow":       {func(v scene) { v.a.Latency = 260 * ms; v.chosenByHand() }, outcome{"b", SlowLeader, time.Hour + 4*s}, ""},
		"manual, then a policy":    {func(v scene) { v.chosenByHand(); v.prefer("c") }, outcome{"c", Locality, 15 * s}, ""},
		"manual, then an election": {func(v scene) { v.chosenByHand(); v.History.Last.To = "c" }, toB, ""},

		"after one move":       {func(v scene) { v.History.Attempts = 1 }, outcome{"b", Latency, time.Minute}, "moving in 1m0s"},
		"after three moves":    {func(v scene) { v.History.Attempts = 3 }, outcome{"b", Latency, 4 * time.Minute}, ""},
		"after many moves":     {func(v scene) { v.History.Attempts = 100 }, outcome{"b", Latency, 32 * time.Minute}, ""},
		"slow after one move":  {func(v scene) { v.History.Attempts, v.a.Latency = 1, 260*ms }, escape, ""},
		"slow after two moves": {func(v scene) { v.History.Attempts, v.a.Latency = 2, 260*ms }, outcome{"b", SlowLeader, time.Minute}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			v := &Situation{Leader: voter("a", 60*ms), Others: []Voter{voter("b", 20*ms), voter("c", 60*ms)}}
			tc.change(scene{v, &v.Leader, &v.Others[0], &v.Others[1]})
			var p Planner
			var got outcome
			for at := time.Duration(0); at < 65*time.Minute && got.To == ""; at += s {
				d := p.Next(epoch.Add(at), v)
				if at == 0 && !strings.Contains(d.Why, tc.why) {
					t.Errorf("explained as %q, want %q", d.Why, tc.why)
				}
				if d.To != "" {
					got = outcome{d.To, d.Reason, at}
				}
				v.History = v.History.After(s)
				for i := range v.Others {
					o := &v.Others[i]
					if o.Uptime, o.FitFor = o.Uptime+s, o.FitFor+s; o.Down > 0 {
						o.Down += s
					}
				}
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// TestIneligible checks that missing measurements count as unreachable voters only after a server had time to probe them.
func TestIneligible(t *testing.T) {
	const started, tooFew = "it has just started or recovered", "it reaches too few voters"
	for name, tc := range map[string]struct {
		measured Measurement
		fitFor   time.Duration
		want     string
	}{
		"nothing probed yet":   {Measurement{}, time.Second, started},
		"one voter probed":     {Measurement{Latency: ms, Peers: 1}, time.Second, started},
		"no voter responds":    {Measurement{}, time.Minute, tooFew},
		"one voter responds":   {Measurement{Latency: ms, Peers: 1}, time.Minute, tooFew},
		"every voter responds": {Measurement{Latency: ms, Peers: 2}, time.Minute, ""},
	} {
		leader, s := voter("a", ms), voter("b", ms)
		s.Measurement, s.FitFor = tc.measured, tc.fitFor
		if got := s.Ineligible(&leader); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestInterruptedReasonStartsOver(t *testing.T) {
	var p Planner
	for i := range 100 {
		v := &Situation{Leader: voter("a", 60*ms), Others: []Voter{voter("b", 20*ms)}}
		if i%15 == 0 {
			v.Others[0].Latency = 60 * ms
		}
		if d := p.Next(epoch.Add(time.Duration(i)*time.Second), v); d.To != "" {
			t.Fatalf("after %d s: %+v", i, d)
		}
	}
}

func TestHistory(t *testing.T) {
	manual, automatic := Move{From: "a", To: "b", Reason: Manual}, Move{From: "b", To: "c", Reason: Latency}
	first := History{}.Begin(3, manual).After(time.Minute)
	second := first.Begin(4, automatic)
	failed := second.Fail(first)
	if want := (History{Term: 4, Version: 3, Last: first.Last, Attempts: 1}); failed != want {
		t.Errorf("after a failed automatic move: %+v, want %+v", failed, want)
	}
	if h := second.Begin(5, manual); h.Attempts != 0 || h.Fail(second).Attempts != 1 {
		t.Errorf("a manual move resets the backoff only if it succeeds: %+v, %+v", h, h.Fail(second))
	}
	if !failed.Newer(second) || !second.Newer(first) || first.Newer(first) || (History{Term: 3, Version: 9}).Newer(second) {
		t.Error("histories are not ordered by term and version")
	}
	if h := second.After(forgetAfter); h.Attempts != 0 || h.Last.Age != forgetAfter {
		t.Errorf("after a quiet hour: %+v", h)
	}
}

func TestMeter(t *testing.T) {
	var m Meter
	others := []string{"b", "c", "d", "e"}
	for _, step := range []struct {
		what   string
		at     time.Duration
		rtts   []time.Duration // to b, c, and so on
		voters int
		want   Measurement
	}{
		{"too few respond", 0, []time.Duration{ms}, 4, Measurement{Peers: 1}},
		{"the second nearest of four", time.Second, []time.Duration{ms, 40 * ms, 20 * ms, 90 * ms}, 4, Measurement{20 * ms, 20 * ms, 4}},
		{"delays within the window", 5 * time.Second, []time.Duration{500 * ms, 500 * ms, 500 * ms}, 4, Measurement{20 * ms, 20 * ms, 4}},
		{"delays beyond it", 6 * time.Second, []time.Duration{300 * ms, 300 * ms}, 4, Measurement{300 * ms, 20 * ms, 3}},
		{"one period later", usualPeriod, []time.Duration{300 * ms, 300 * ms}, 4, Measurement{300 * ms, 20 * ms, 2}},
		{"two periods later", 2 * usualPeriod, []time.Duration{300 * ms, 300 * ms}, 4, Measurement{300 * ms, 300 * ms, 2}},
		{"other voters", 2*usualPeriod + time.Minute, []time.Duration{400 * ms, 500 * ms}, 2, Measurement{400 * ms, 400 * ms, 2}},
		{"alone", 2*usualPeriod + time.Minute, nil, 0, Measurement{}},
	} {
		for i, rtt := range step.rtts {
			m.Add(epoch.Add(step.at), others[i], rtt)
		}
		if got := m.Measure(epoch.Add(step.at), others[:step.voters]); got != step.want {
			t.Errorf("%s: %+v, want %+v", step.what, got, step.want)
		}
	}
}
