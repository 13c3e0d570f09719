// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package placement

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
)

func TestDecide(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	type change = func(*Follower)
	var (
		stalled     = Symptom{Trouble: Stalled, For: 220 * ms, Limit: 200 * ms}
		longStalled = Symptom{Trouble: Stalled, For: time.Minute, Limit: 200 * ms}
		uncommitted = Symptom{Trouble: Uncommitted, For: 5100 * ms, Limit: 5 * s}
		blocked     = Symptom{Trouble: Uncommitted, For: 11 * s, Limit: 5 * s, Blocked: true}
		onSide      = Symptom{Trouble: BadDisk, For: 6 * s, Limit: 5 * s}
		lingering   = Symptom{Trouble: BadDisk, For: 6 * s, Limit: 5 * s, SharedLatency: 50 * ms}
		slow        = Symptom{Trouble: BadDisk, For: 6 * s, Limit: 5 * s}

		healthy   = func(*Follower) {}
		unchecked = func(f *Follower) { f.Check = nil }
		dead      = func(f *Follower) { f.Responds, f.Check = false, nil }
		gone      = func(f *Follower) { dead(f); f.Silence = time.Minute }
		lagging   = func(f *Follower) { f.Last, f.Complete = 5, false }
		ahead     = func(f *Follower) { f.Last++; f.Check.Disk.Last.Index++ }
		tried     = func(f *Follower) { f.Tried = true }
		unfit     = func(f *Follower) { f.Check.Report.Fitness = AtRisk }
		skipped   = func(f *Follower) { unfit(f); f.Check.Disk = DiskTest{Skipped: true} }
		failing   = func(f *Follower) { f.Check.Disk.Written = false }
		recovered = func(f *Follower) { f.Check.Report.FitFor = s }
	)
	lasting := func(s Symptom, d time.Duration) Symptom { s.For = d; return s }
	after := func(s Symptom, b Backoff) Symptom { s.Backoff = b; return s }
	storing := func(d time.Duration) change { return func(f *Follower) { f.Storing = d } }
	stored := func(d time.Duration) change { return func(f *Follower) { f.Stored = d } }
	took := func(d time.Duration) change { return func(f *Follower) { f.Check.Disk.Took = d } }
	aged := func(d time.Duration) change { return func(f *Follower) { f.Check.Age = d } }
	unanswered := func(d time.Duration) change { return func(f *Follower) { f.Check, f.Unanswered = nil, d } }
	reaches := func(peers int) change { return func(f *Follower) { f.Check.Report.Peers = peers } }
	all := func(changes ...change) change {
		return func(f *Follower) {
			for _, c := range changes {
				c(f)
			}
		}
	}
	cutOff := all(storing(5*s), aged(2*s))
	heldBack := all(storing(11*s), aged(2*s))
	of := func(changes ...change) []change { return changes }

	for name, tc := range map[string]struct {
		symptom   Symptom
		followers []change // b, c, ...
		to, check string
	}{
		"slow disks, and equal followers":    {lingering, of(stored(50*ms), stored(50*ms)), "", ""},
		"slow disks, and a fast follower":    {lingering, of(stored(50*ms), stored(2*ms)), "c", ""},
		"a hung disk, and slow followers":    {onSide, of(stored(50*ms), stored(50*ms)), "b", ""},
		"stalled":                            {stalled, of(healthy, healthy), "b", ""},
		"stalled, but not yet for long":      {lasting(stalled, 90*ms), of(unchecked, unchecked), "", ""},
		"checks start before the limit":      {lasting(stalled, 120*ms), of(unchecked, unchecked), "", "bc"},
		"and do not shorten it":              {lasting(stalled, 120*ms), of(healthy, healthy), "", ""},
		"a check from before the stall":      {stalled, of(aged(s), healthy), "", "b"},
		"a check without a write":            {stalled, of(skipped, healthy), "", "b"},
		"the longest log wins":               {stalled, of(healthy, all(ahead, unfit)), "c", ""},
		"then a fit server":                  {stalled, of(unfit, healthy), "c", ""},
		"then the faster disk":               {stalled, of(took(9*ms), healthy), "c", ""},
		"a side disk beats a stall":          {stalled, of(unfit, unfit), "b", ""},
		"a lagging follower can vote":        {stalled, of(lagging, healthy), "c", ""},
		"the next follower is tried":         {stalled, of(tried, healthy), "c", ""},
		"all disks have just become slow":    {stalled, of(all(unchecked, storing(219*ms)), all(unchecked, storing(219*ms))), "", ""},
		"all disks are slow":                 {lasting(stalled, 750*ms), of(all(unchecked, stored(250*ms)), all(unchecked, stored(250*ms))), "", ""},
		"only the check shows slow disks":    {lasting(stalled, 600*ms), of(took(400*ms), took(400*ms)), "", ""},
		"a hang is worse than slow disks":    {lasting(stalled, 2*s), of(all(stored(250*ms), took(500*ms)), took(600*ms)), "b", ""},
		"no majority without the leader":     {stalled, of(healthy, dead), "", ""},
		"the other follower hangs too":       {stalled, of(healthy, storing(219*ms)), "", ""},
		"the other follower cannot write":    {stalled, of(healthy, failing), "", ""},
		"two voters":                         {stalled, of(healthy), "", ""},
		"a sole voter":                       {stalled, nil, "", ""},
		"three of four followers":            {stalled, of(dead, healthy, healthy, healthy), "c", ""},
		"two of four followers":              {stalled, of(dead, dead, healthy, healthy), "", ""},
		"stalled again soon":                 {after(stalled, Backoff{Count: 1, Age: s}), of(healthy, healthy), "", ""},
		"stalled again later":                {after(stalled, Backoff{Count: 1, Age: 3 * s}), of(healthy, healthy), "b", ""},
		"the pause doubles":                  {after(stalled, Backoff{Count: 2, Age: 3 * s}), of(healthy, healthy), "", ""},
		"a long stall overrides it":          {after(lasting(stalled, 3100*ms), Backoff{Count: 9, Age: 4 * s}), of(healthy, healthy), "b", ""},
		"the leader cannot send entries":     {longStalled, of(all(lagging, storing(time.Hour)), storing(time.Minute)), "c", ""},
		"a long stall needs checks":          {longStalled, of(all(unchecked, storing(time.Hour)), healthy), "", "b"},
		"a long stall of all disks":          {longStalled, of(all(failing, storing(time.Minute)), all(failing, storing(time.Minute))), "", ""},
		"a long stall of two voters":         {longStalled, of(healthy), "", ""},
		"a stall is not lost entries":        {blocked, of(all(heldBack, reaches(1)), gone), "", ""},
		"only the leader misses a follower":  {blocked, of(all(heldBack, reaches(2)), gone), "b", ""},
		"or the follower has only just died": {blocked, of(all(heldBack, reaches(2)), dead), "", ""},
		"or the one that reaches it hangs":   {blocked, of(all(heldBack, reaches(2), failing), gone), "", ""},
		"one of two silent ones is reached":  {blocked, of(all(heldBack, reaches(3)), all(heldBack, failing), gone, gone), "", ""},
		"a stalled follower keeps the lease": {lasting(uncommitted, 11*s), of(all(aged(2*s), reaches(4)), all(storing(11*s), failing), gone, gone), "b", ""},
		"on the side disk":                   {onSide, of(skipped, healthy), "c", ""},
		"all logs are on side disks":         {onSide, of(skipped, skipped), "", ""},
		"a follower has only just recovered": {onSide, of(skipped, recovered), "", ""},
		"followers are on slow data disks":   {onSide, of(all(unchecked, stored(120*ms)), all(unchecked, stored(120*ms))), "", ""},
		"an idle follower's disk hangs":      {onSide, of(failing, skipped), "", ""},
		"an old check is repeated":           {onSide, of(all(skipped, aged(4*s)), skipped), "", "b"},
		"on the side disk again soon":        {after(onSide, Backoff{Count: 2, Age: 19 * s}), of(healthy, healthy), "", ""},
		"on the side disk again later":       {after(onSide, Backoff{Count: 2, Age: 21 * s}), of(healthy, healthy), "b", ""},
		"only the leader is slow":            {slow, of(healthy, healthy), "b", ""},
		"the followers are slow too":         {slow, of(took(800*ms), stored(400*ms)), "", ""},
		"entries do not arrive":              {uncommitted, of(cutOff, cutOff), "b", ""},
		"nor did any acknowledgement":        {uncommitted, of(all(cutOff, lagging, unfit), all(cutOff, ahead, lagging, unfit)), "c", ""},
		"the followers' disks hang":          {uncommitted, of(all(cutOff, unchecked), all(cutOff, failing)), "", "b"},
		"one follower gets no checks":        {uncommitted, of(all(cutOff, unanswered(s)), all(cutOff, unfit)), "c", ""},
		"no follower gets checks":            {uncommitted, of(all(cutOff, lagging, unanswered(s)), all(cutOff, unanswered(s))), "c", ""},
		"a single check has failed":          {uncommitted, of(cutOff, all(cutOff, unanswered(0))), "", "c"},
		"no checks, and no heartbeats":       {uncommitted, of(cutOff, all(dead, unanswered(s))), "", ""},
		"a stall needs a test write":         {stalled, of(healthy, unanswered(s)), "", "c"},
		"they have just recovered":           {uncommitted, of(storing(5*s), storing(5*s)), "", ""},
		"they are very slow":                 {uncommitted, of(all(storing(3*s), stored(3*s), unchecked), all(storing(3*s), stored(3*s), unchecked)), "", ""},
		"a follower is catching up":          {uncommitted, of(cutOff, all(aged(2*s), storing(300*ms))), "", ""},
		"one follower could not win":         {uncommitted, of(cutOff, dead), "", ""},
		"a silent follower may still vote":   {lasting(uncommitted, 11*s), of(all(cutOff, storing(11*s)), dead), "b", ""},
		"one is silent, one is unchecked":    {lasting(uncommitted, 11*s), of(all(storing(11*s), unchecked), dead), "", "b"},
		"one is silent, one disk hangs":      {lasting(uncommitted, 11*s), of(all(cutOff, storing(11*s), failing), dead), "", ""},
		"some are silent, entries arrive":    {lasting(uncommitted, 11*s), of(aged(2*s), all(storing(11*s), failing), dead, dead), "", ""},
		"one is silent, one gets a snapshot": {lasting(uncommitted, 11*s), of(all(cutOff, storing(11*s), lagging), dead), "", ""},
		"uncommitted in a later term":        {after(uncommitted, Backoff{Count: 1, Age: time.Minute}), of(cutOff, cutOff), "", ""},
		"uncommitted twice as long in it":    {after(lasting(uncommitted, 11*s), Backoff{Count: 1, Age: time.Minute}), of(all(cutOff, storing(11*s)), all(cutOff, storing(11*s))), "b", ""},
	} {
		h := Health{Symptoms: []Symptom{tc.symptom}}
		for i, change := range tc.followers {
			f := Follower{ID: string(rune('b' + i)), Responds: true, Last: 10, Complete: true, Stored: ms, Check: &Check{
				Report: Report{FitFor: time.Hour}, Disk: DiskTest{Written: true, Took: 2 * ms, Last: lineage.Position{Term: 2, Index: 10}},
			}}
			change(&f)
			h.Followers = append(h.Followers, f)
		}
		if v := h.Decide(); v.To != tc.to || strings.Join(v.Check, "") != tc.check {
			t.Errorf("%s: got %+v, want successor %q and checks of %q", name, v, tc.to, tc.check)
		}
	}
}

// A trouble for which there is no successor does not hide a less urgent trouble for which there is one.
func TestDecideConsidersAllTroubles(t *testing.T) {
	h := Health{Symptoms: []Symptom{{Trouble: Stalled, For: 2 * time.Second, Limit: time.Second}, {Trouble: Uncommitted, For: time.Minute, Limit: 5 * time.Second}}}
	for _, id := range []string{"b", "c"} {
		h.Followers = append(h.Followers, Follower{ID: id, Responds: true, Storing: time.Minute})
	}
	if v := h.Decide(); !slices.Equal(v.Check, []string{"b", "c"}) {
		t.Fatalf("without checks: %+v", v)
	}
	for i := range h.Followers {
		h.Followers[i].Check = &Check{Age: 2 * time.Second, Disk: DiskTest{Written: true, Took: 3 * time.Millisecond}}
	}
	const why = "no entry has been committed for 1m0s, and server b completed a test write in 3ms"
	if v := h.Decide(); v.Trouble != Uncommitted || v.Why != why {
		t.Errorf("with checks: %+v", v)
	}
}

func TestFollowerIsNotBlamedForItsLeader(t *testing.T) {
	check := &Check{Disk: DiskTest{Written: true}}
	b := Follower{ID: "b", Check: check, Reported: Impaired}
	c := Follower{ID: "c", Check: check}
	for trouble, want := range map[Trouble]bool{Uncommitted: true, Requested: false} {
		if first := (Symptom{Trouble: trouble}).rank(b, c) < 0; first != want {
			t.Errorf("%v: the unready follower keeps its rank: %t", trouble, first)
		}
	}
}
