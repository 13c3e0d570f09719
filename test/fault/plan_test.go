// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs && long

package fault

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
)

// A plan lists the faults of one history. It depends only on the seed.
type plan []event

// event is a fault with a start time and a duration.
type event struct {
	at    time.Duration // relative to the start of the plan
	lasts time.Duration
	name  string
	on    []string // servers; for a cut, from the first to the second
	begin func() (end func())
}

func (e event) String() string {
	return fmt.Sprintf("%s %v for %v", e.name, e.on, e.lasts)
}

// kind is a kind of fault. Its draw function picks random parameters for a fault on server. Faults that involve a
// second server use other.
type kind struct {
	name   string
	weight int // relative probability of being drawn
	draw   func(rnd *rand.Rand, server, other string) (begin func() (end func()))
}

// draw generates the random plan of a history.
func draw(rnd *rand.Rand, kinds []kind, names []string, long time.Duration) plan {
	var p plan
	for _, period := range chance.Periods(rnd, long) {
		p = append(p, drawEvent(rnd, kinds, names, period.At, period.Lasts))
	}
	return p
}

// drawEvent draws a kind by its weight, and the servers that it affects.
func drawEvent(rnd *rand.Rand, kinds []kind, names []string, at, lasts time.Duration) event {
	var urn []kind
	for _, k := range kinds {
		urn = append(urn, slices.Repeat([]kind{k}, k.weight)...)
	}
	k, on := chance.Pick(rnd, urn...), chance.Shuffled(rnd, names)[:2]
	return event{at: at, lasts: lasts, name: k.name, on: on, begin: k.draw(rnd, on[0], on[1])}
}

// follow executes a plan. It returns after every fault has ended.
func (es *engines) follow(p plan) {
	type step struct {
		at time.Duration
		do func()
	}
	began := time.Now()
	var steps []step
	add := func(s step) {
		i, _ := slices.BinarySearchFunc(steps, s, func(a, b step) int { return cmp.Compare(a.at, b.at) })
		for i < len(steps) && steps[i].at == s.at {
			i++
		}
		steps = slices.Insert(steps, i, s)
	}
	for _, e := range p {
		add(step{e.at, func() {
			es.Note("%v", e)
			es.Count(e.name)
			end := e.begin()
			add(step{e.at + e.lasts, func() {
				es.Note("%s %v: over", e.name, e.on)
				end()
			}})
		}})
	}
	for len(steps) > 0 {
		s := steps[0]
		steps = steps[1:]
		time.Sleep(time.Until(began.Add(s.at)))
		s.do()
	}
}
