// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package placement

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// reasons has a symptom of every trouble that is due.
var reasons = map[string]Symptom{
	"stalled":        {Trouble: Stalled, For: 3 * time.Second, Limit: 200 * time.Millisecond},
	"uncommitted":    {Trouble: Uncommitted, For: 6 * time.Second, Limit: 5 * time.Second},
	"requested":      {Trouble: Requested, For: 3 * time.Second, Commit: 10},
	"short of space": {Trouble: ShortOfSpace, For: 3 * time.Second, Commit: 10},
	"bad links":      {Trouble: BadLinks, For: 3 * time.Second, Limit: time.Second, Commit: 10},
	"damaged":        {Trouble: Damaged, For: 3 * time.Second, Limit: time.Second, Commit: 10},
	"bad disk":       {Trouble: BadDisk, For: 6 * time.Second, Limit: 5 * time.Second},
}

type handicap struct {
	name  string
	apply func(*Follower)
}

func graded(fitness Fitness) func(*Follower) {
	return func(f *Follower) { f.Check.Report = Report{Unfit: "a reason", Fitness: fitness} }
}

var handicaps = []handicap{
	{"dead", func(f *Follower) { f.Responds, f.Check = false, nil }},
	{"just died", func(f *Follower) { f.Check, f.Unanswered = nil, time.Millisecond }},
	{"stalled", func(f *Follower) { f.Check = nil }},
	{"cannot write", func(f *Follower) { f.Check.Disk.Written = false }},
	{"on its side disk", graded(FitnessOf(api.Condition{State: api.StoreStalled}))},
	{"slow", graded(FitnessOf(api.Condition{State: api.StoreSlow}))},
	{"short of space", graded(FitnessOf(api.Condition{State: api.StoreShortOfSpace, Full: true}))},
	{"damaged", graded(FitnessOf(api.Condition{State: api.StoreDamaged}))},
	{"stopping", graded(Leaving)},
	{"without links", func(f *Follower) { f.Connected = false }},
}

func healthyFollowers(count int) (all []Follower) {
	for i := range count {
		check := &Check{Age: 2 * time.Second, Report: Report{FitFor: time.Hour}, Disk: DiskTest{Written: true, Took: time.Millisecond}}
		all = append(all, Follower{ID: string(rune('b' + i)), Responds: true, Connected: true, Last: 10, Complete: true, Check: check})
	}
	return all
}

func decide(s Symptom, followers []Follower) Verdict {
	h := Health{Symptoms: []Symptom{s}, Followers: followers}
	return h.Decide()
}

// The handicapped follower has the fastest disk, so the test fails if rank ignores its fitness or its links.
func TestEveryReasonChoosesAHealthyFollower(t *testing.T) {
	for reason, symptom := range reasons {
		for _, h := range handicaps {
			for _, position := range []int{0, 3} {
				followers := healthyFollowers(4)
				bad := &followers[position]
				bad.Check.Disk.Took = time.Microsecond
				h.apply(bad)
				if v := decide(symptom, followers); v.To == "" || v.To == bad.ID {
					t.Errorf("%s, and %s is %s: got %+v", reason, bad.ID, h.name, v)
				}
			}
		}
	}
}

func TestSuccessorRules(t *testing.T) {
	random := rand.New(rand.NewPCG(63, 4))
	for range 300 {
		followers := healthyFollowers(1 + random.IntN(6))
		var healthy []string
		for i := range followers {
			if pick := random.IntN(len(handicaps) + 3); pick < len(handicaps) {
				handicaps[pick].apply(&followers[i])
			} else {
				healthy = append(healthy, followers[i].ID)
			}
		}
		reversed := slices.Clone(followers)
		slices.Reverse(reversed)
		for reason, symptom := range reasons {
			to := decide(symptom, followers).To
			if other := decide(symptom, reversed).To; other != to {
				t.Fatalf("%s: the order of %+v changes the successor from %q to %q", reason, followers, to, other)
			}
			i := slices.IndexFunc(followers, func(f Follower) bool { return f.ID == to })
			mustMove := !symptom.Trouble.Forced() && symptom.Trouble != BadDisk
			switch {
			case len(healthy) > 0 && (to != "" || mustMove) && !slices.Contains(healthy, to):
				t.Fatalf("%s: chose %q, although %v are healthy", reason, to, healthy)
			case i >= 0 && (!followers[i].Responds || followers[i].fitness() == Unable):
				t.Fatalf("%s: chose %+v, which cannot lead", reason, followers[i])
			}
		}
	}
}

func TestBestAvailable(t *testing.T) {
	type change = func(*Follower)
	var (
		early = Symptom{Trouble: Requested, For: 3 * time.Second, CheckTime: 4 * time.Second, Commit: 10}
		named = Symptom{Trouble: Requested, For: 3 * time.Second, Commit: 10, To: "c"}
		late  = reasons["requested"]
		full  = reasons["short of space"]
		links = reasons["bad links"]

		healthy   = func(*Follower) {}
		unchecked = func(f *Follower) { f.Check = nil }
		dead      = func(f *Follower) { f.Responds = false }
		lagging   = func(f *Follower) { f.Last, f.Complete = 5, false }
		distant   = func(f *Follower) { f.Complete = false }
		cutOff    = func(f *Follower) { f.Connected = false }
		tried     = func(f *Follower) { f.Tried = true }
	)
	reported := func(fitness Fitness) change { return func(f *Follower) { f.Check, f.Reported = nil, fitness } }
	after := func(s Symptom, count int, age time.Duration) Symptom {
		s.Backoff = Backoff{Count: count, Age: age}
		return s
	}
	for name, tc := range map[string]struct {
		symptom Symptom
		b, c    change
		to      string
	}{
		"a fit follower is taken immediately":     {early, unchecked, healthy, "c"},
		"an unfit one waits for the other checks": {early, unchecked, graded(Impaired), ""},
		"until they have all arrived":             {early, graded(AtRisk), graded(Impaired), "c"},
		"or are late":                             {late, unchecked, graded(AtRisk), "c"},
		"slow disks beat a stopping server":       {late, graded(Leaving), unchecked, "c"},
		"a follower may lack the newest entries":  {late, lagging, distant, "c"},
		"on slow disks, reports decide":           {late, reported(Full), unchecked, "c"},
		"also between demoted servers":            {late, reported(Leaving), reported(Full), "c"},
		"a damaged leader still votes":            {reasons["damaged"], dead, graded(Impaired), "c"},
		"all are damaged":                         {reasons["damaged"], graded(AtRisk), graded(AtRisk), ""},
		"the next follower is tried":              {late, tried, healthy, "c"},
		"an operator may name an unfit server":    {named, healthy, graded(AtRisk), "c"},
		"but not a dead one":                      {named, healthy, dead, ""},
		"or one that lags":                        {named, healthy, lagging, ""},
		"all are short of space":                  {full, graded(Full), graded(Full), ""},
		"free space must be proven":               {full, unchecked, graded(Full), ""},
		"a side disk beats a full disk":           {full, graded(Full), graded(AtRisk), "c"},
		"a full leader still votes":               {full, dead, healthy, "c"},
		"bad links may prevent checks":            {links, cutOff, unchecked, "c"},
		"no follower reaches a majority":          {links, cutOff, cutOff, ""},
		"bad links again soon":                    {after(links, 1, time.Second), healthy, healthy, ""},
		"the pause is at most a minute":           {after(links, 99, time.Minute), healthy, healthy, "b"},
	} {
		followers := healthyFollowers(2)
		tc.b(&followers[0])
		tc.c(&followers[1])
		if v := decide(tc.symptom, followers); v.To != tc.to {
			t.Errorf("%s: got %+v, want successor %q", name, v, tc.to)
		}
	}
}
