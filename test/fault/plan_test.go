// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"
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
	pause := []time.Duration{2 * time.Second, 8 * time.Second, 30 * time.Second}[rnd.IntN(3)] // mean time between faults
	for at := quietPeriod; at < long; at += time.Duration(rnd.ExpFloat64() * float64(pause)) {
		// Durations are log-uniform between 30 ms and 60 s.
		lasts := time.Duration(30 * math.Pow(2000, rnd.Float64()) * float64(time.Millisecond))
		p = append(p, drawEvent(rnd, kinds, names, at, min(lasts, long-at)))
	}
	return p
}

// drawEvent draws a kind by its weight, and the servers that it affects.
func drawEvent(rnd *rand.Rand, kinds []kind, names []string, at, lasts time.Duration) event {
	var urn []kind
	for _, k := range kinds {
		urn = append(urn, slices.Repeat([]kind{k}, k.weight)...)
	}
	k, on := pick(rnd, urn...), shuffled(rnd, names)[:2]
	return event{at: at.Round(time.Millisecond), lasts: lasts.Round(time.Millisecond), name: k.name, on: on, begin: k.draw(rnd, on[0], on[1])}
}

// quietPeriod is the fault-free period at the start of a plan.
const quietPeriod = 5 * time.Second

// follow executes a plan. It returns after every fault has ended.
func (j *journal) follow(p plan) {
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
			j.note("%v", e)
			j.count(e.name)
			end := e.begin()
			add(step{e.at + e.lasts, func() {
				j.note("%s %v: over", e.name, e.on)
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
