// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sorted

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

func odd(n int) int { return n % 2 * n }

func entriesOf(m Map[int]) (all []Entry[int]) {
	for key, value := range m.All() {
		all = append(all, Entry[int]{key, value})
	}
	return all
}

// Each step changes a random earlier version, and takes its results from another one.
func TestRandomHistories(t *testing.T) {
	type version struct {
		m       Map[int]
		model   map[string]int
		derived Derived[int]
		summary Summary[[]Entry[int]]
	}
	for seed := range uint64(4) {
		random := rand.New(rand.NewPCG(seed, 1))
		history := []version{{model: map[string]int{}}}
		earlier := func() version { return history[max(len(history)-1-random.IntN(4), 0)] }
		for step := range 150 {
			check := func(what string, ok bool) {
				t.Helper()
				if !ok {
					t.Fatalf("seed %d, step %d: %s is wrong", seed, step, what)
				}
			}
			base := earlier()
			v := version{model: maps.Clone(base.model)}
			var changes []Entry[int]
			for range random.IntN(1 << random.IntN(9)) {
				change := Entry[int]{fmt.Sprint(random.IntN(3 + 150*int(seed))), random.IntN(4)}
				changes = append(changes, change)
				v.model[change.Key] = change.Value
			}
			maps.DeleteFunc(v.model, func(_ string, value int) bool { return value == 0 })
			v.m = base.m.With(changes)
			var want []Entry[int]
			for _, key := range slices.Sorted(maps.Keys(v.model)) {
				want = append(want, Entry[int]{key, v.model[key]})
			}
			check("With", slices.Equal(entriesOf(v.m), want) && v.m.Len() == len(want))
			check("Same", v.m.Same(base.m) == maps.Equal(v.model, base.model))

			other := earlier()
			patched := maps.Clone(other.model)
			keys := slices.Sorted(maps.Keys(patched))
			for change := range Diff(other.m, v.m) {
				position, _ := slices.BinarySearch(keys, change.Key)
				check("a change", change.Old == patched[change.Key] && change.New == v.m.Get(change.Key) && change.Position == position)
				patched[change.Key] = change.New
			}
			maps.DeleteFunc(patched, func(_ string, value int) bool { return value == 0 })
			check("Diff", maps.Equal(patched, v.model))

			v.summary = Summarize(other.summary, v.m, slices.Clone)
			anew := Summarize(Summary[[]Entry[int]]{}, Map[int]{}.With(slices.Clone(want)), slices.Clone)
			check("Summarize", reflect.DeepEqual(v.summary.Results, anew.Results))

			v.derived = Select(other.derived, v.m, odd)
			want = slices.DeleteFunc(want, func(e Entry[int]) bool { return odd(e.Value) == 0 })
			check("Derive", slices.Equal(entriesOf(v.derived.Map), want))
			history = append(history, v)
		}
	}
}

func TestWorkFollowsTheChange(t *testing.T) {
	const size = 10_000
	key := func(i int) string { return fmt.Sprintf("node-%05d\x00web", i) }
	var all []Entry[int]
	for i := range size {
		all = append(all, Entry[int]{key(i), 1})
	}
	m := Map[int]{}.With(all)
	if average := size / len(m.pages); average < 24 || average > 48 {
		t.Errorf("a page has %d entries on average, want about 32", average)
	}
	var derived Derived[int]
	var summary Summary[int]
	for i := range 200 {
		m = m.With([]Entry[int]{{key(i * 37), i % 2 * 3}})
		var entries, pages int
		derived = Select(derived, m, func(n int) int {
			entries++
			return n
		})
		summary = Summarize(summary, m, func([]Entry[int]) int {
			pages++
			return 0
		})
		if i > 0 && (entries != i%2 || pages > 1) {
			t.Fatalf("change %d computed %d entries and %d pages", i, entries, pages)
		}
	}
}
