// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package schedule

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// A Stage is a cluster to which events happen. Its methods are called concurrently.
type Stage interface {
	// Resolve returns the nodes that Leader, Servers or Nodes stands for.
	Resolve(name, partition string) Names
	// Begin brings about an event whose names are resolved. end is nil unless the event lasts.
	Begin(e Event) (end func())
	Note(format string, args ...any)
	// Failed reports whether the remaining events should be skipped.
	Failed() bool
}

// Follow runs events in their order, and then settles. It handles Wait, Cast, End and Heal itself.
func Follow(stage Stage, events []Event) {
	f := &follower{stage: stage, roles: map[string]string{}}
	for _, e := range append(slices.Clone(events), Event{Verb: Settle}) {
		if !stage.Failed() {
			f.follow(e)
		}
	}
	f.heal()
}

// Length returns the least time that Follow takes.
func Length(events []Event) (length time.Duration) {
	var now time.Duration
	for _, e := range events {
		switch e.Verb {
		case Wait:
			now += e.Time
		case Heal, Settle:
			now = length
		}
		length = max(length, now+e.After+e.For)
	}
	return length
}

type follower struct {
	stage Stage
	timed sync.WaitGroup // deferred events, and the ends of timed faults

	mu    sync.Mutex
	roles map[string]string
	open  []openFault // those without a time
}

type openFault struct {
	label string
	end   func() // may be called again
}

func (f *follower) follow(e Event) {
	switch {
	case e.Verb == Wait:
		time.Sleep(e.Time)
	case e.Verb == Cast:
		f.cast(e.On)
	case e.Verb == End:
		f.end(func(label string) bool { return label == e.Label })
	case e.Verb == Heal:
		f.heal()
	case e.Verb == Settle:
		f.heal()
		f.begin(e)
	case e.After > 0:
		f.later(e.After, func() { f.begin(e) })
	default:
		f.begin(e)
	}
}

func (f *follower) later(delay time.Duration, do func()) {
	f.timed.Go(func() {
		time.Sleep(delay)
		do()
	})
}

func (f *follower) begin(e Event) {
	if f.stage.Failed() {
		return
	}
	e.On = f.resolve(e.On, e.Partition)
	e.To = f.resolve(e.To, e.Partition)
	if len(e.To) == 1 && slices.Equal(e.On, e.To) { // one of them was given as Leader, so the link to the next server is meant
		servers := f.resolve(Names{Servers}, "")
		e.To = Names{servers[(slices.Index(servers, e.To[0])+1)%len(servers)]}
	}
	f.stage.Note("> %v", e)
	lift := f.stage.Begin(e)
	if lift == nil {
		return
	}
	end := sync.OnceFunc(func() {
		f.stage.Note("< %v", e)
		lift()
	})
	if e.For > 0 {
		f.later(e.For, end)
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open = append(f.open, openFault{e.Label, end})
}

func (f *follower) end(selected func(label string) bool) {
	f.mu.Lock()
	open := slices.Clone(f.open)
	f.mu.Unlock()
	for _, fault := range open {
		if selected(fault.label) {
			fault.end()
		}
	}
}

func (f *follower) heal() {
	f.timed.Wait()
	f.end(func(string) bool { return true })
}

func (f *follower) cast(roles Names) {
	servers := f.resolve(Names{Servers}, "")
	first := slices.Index(servers, f.resolve(Names{Leader}, "")[0])
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, role := range roles {
		f.roles[role] = servers[(first+i)%len(servers)]
		f.stage.Note("%s is %s", role, f.roles[role])
	}
}

func (f *follower) resolve(names Names, partition string) (nodes Names) {
	for _, name := range names {
		if name == Leader || name == Servers || name == Nodes {
			nodes = append(nodes, f.stage.Resolve(name, cmp.Or(partition, "default"))...)
			continue
		}
		f.mu.Lock()
		nodes = append(nodes, cmp.Or(f.roles[name], name))
		f.mu.Unlock()
	}
	return nodes
}
