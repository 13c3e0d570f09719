// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

// The index changes, and wakes blocking queries, only for relevant changes.
func TestRosterIndexes(t *testing.T) {
	start := time.Unix(1000, 0)
	a := contract.Member{ID: "a", NodeID: "id-a", Version: "1", Alive: true, Healthy: true}
	b := contract.Member{ID: "b", NodeID: "id-b", Version: "1", Alive: true, Healthy: true}
	with := func(member contract.Member, change func(*contract.Member)) contract.Member {
		change(&member)
		return member
	}
	var is contract.Members
	for _, step := range []struct {
		what  string
		after time.Duration
		seen  []contract.Member
		index uint64
		since time.Duration // of the last server
		mod   []uint64
	}{
		{"the first look", 0, []contract.Member{a, b}, 1000, 0, []uint64{1000, 1000}},
		{"no change", time.Second, []contract.Member{a, b}, 1000, 0, []uint64{1000, 1000}},
		{"one that is behind", 2 * time.Second, []contract.Member{a, with(b, func(member *contract.Member) { member.Healthy, member.LastIndex = false, 7 })}, 1000, 2 * time.Second, []uint64{1000, 1000}},
		{"one that is silent", 9 * time.Second, []contract.Member{a, with(b, func(member *contract.Member) { member.Healthy, member.Alive = false, false })}, 1009, 2 * time.Second, []uint64{1000, 1009}},
		{"the next leader, which has not heard who b is", 9 * time.Second, []contract.Member{a, with(b, func(member *contract.Member) { member.NodeID, member.Version = "", "" })}, 1010, 9 * time.Second, []uint64{1000, 1010}},
		{"one that is gone, while the clock was set back", -time.Minute, []contract.Member{a}, 1011, 0, []uint64{1000}},
	} {
		is = assignIndexes(&is, contract.Members{Servers: slices.Clone(step.seen)}, start.Add(step.after))
		var mod []uint64
		for _, member := range is.Servers {
			mod = append(mod, member.ModifyIndex)
			if member.NodeID == "" || member.Version == "" || member.CreateIndex != 1000 {
				t.Errorf("%s: %+v", step.what, member)
			}
		}
		if last := is.Servers[len(is.Servers)-1]; is.Index != step.index || !slices.Equal(mod, step.mod) || !last.Since.Equal(start.Add(step.since)) {
			t.Errorf("%s: index %d with %v since %v, want %d with %v since %v", step.what, is.Index, mod, last.Since.Sub(start), step.index, step.mod, step.since)
		}
	}
}

func TestSettledSize(t *testing.T) {
	const settle = 15 * time.Minute
	now := time.Now()
	servers := func(alive, down int) []contract.Member {
		return append(slices.Repeat([]contract.Member{{Alive: true}}, alive), make([]contract.Member, down)...)
	}
	for _, tc := range []struct {
		name              string
		size, had         int
		ago               time.Duration
		alive, down, want int
	}{
		{name: "the first observation", alive: 4, down: 1, want: 5},
		{name: "a server joins", size: 3, had: 3, ago: time.Hour, alive: 4, want: 3},
		{name: "it has joined recently", size: 3, had: 4, ago: time.Minute, alive: 4, want: 3},
		{name: "it has joined long ago", size: 3, had: 4, ago: settle, alive: 4, want: 4},
		{name: "another is down since", size: 3, had: 4, ago: time.Hour, alive: 3, down: 1, want: 3},
		{name: "a server has left, and may return", size: 5, had: 4, ago: time.Minute, alive: 4, want: 5},
		{name: "it has left long ago", size: 5, had: 4, ago: settle, alive: 3, down: 1, want: 4},
	} {
		before := contract.Members{Servers: servers(tc.had, 0), Size: tc.size, Resized: now.Add(-tc.ago)}
		size, resized := settledSize(&before, servers(tc.alive, tc.down), now, settle)
		if size != tc.want || resized.Equal(now) != (tc.had != tc.alive+tc.down) {
			t.Errorf("%s: the size is %d since %v, want %d", tc.name, size, now.Sub(resized), tc.want)
		}
	}
}

func TestGuessSize(t *testing.T) {
	for servers, want := range map[int]int{1: 1, 3: 3, 4: 3, 5: 5, 6: 5} {
		if got := guessSize(servers); got != want {
			t.Errorf("%d servers: got %d, want %d", servers, got, want)
		}
	}
}
