// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package generate

import (
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// A kind is a kind of random fault.
type kind struct {
	weight int // its relative probability
	// draw returns the events of a fault on server a. A fault that involves a second server uses b.
	draw func(a, b string, lasts time.Duration) []event
}

// single returns a kind of fault that is one event.
func single(weight int, draw func(a, b string) event) kind {
	return kind{weight, func(a, b string, lasts time.Duration) []event {
		e := draw(a, b)
		e.For += lasts
		return []event{e}
	}}
}

// simple returns a kind that applies a verb to the given nodes, or else to a random server.
func (r *randomScript) simple(weight int, verb schedule.Verb, on ...string) kind {
	return single(weight, func(a, _ string) event {
		if on == nil {
			return r.plain(verb, a)
		}
		return r.plain(verb, on...)
	})
}

func (r *randomScript) addFault(kinds []kind, period chance.Period) {
	var urn []kind
	for _, k := range kinds {
		urn = append(urn, slices.Repeat([]kind{k}, k.weight)...)
	}
	servers := chance.Shuffled(r.rnd, r.members)
	for _, e := range chance.Pick(r.rnd, urn...).draw(servers[0], servers[1], period.Lasts) {
		e.After += period.At
		if e.Verb == schedule.Transfer || slices.Contains(slices.Concat(e.On, e.To), schedule.Leader) {
			e.Partition = r.partition()
		}
		r.add(e)
	}
}

func (r *randomScript) allKinds() []kind {
	return slices.Concat(
		r.diskKinds(baddisk.Slows, baddisk.Stalls, baddisk.Disables), r.hungReadKinds(),
		r.networkKinds(), r.lossKinds(), r.processKinds(), r.leaderKinds(), r.clientKinds(),
	)
}

func (r *randomScript) diskKinds(effects ...baddisk.Effect) (kinds []kind) {
	for _, k := range baddisk.Kinds() {
		if !slices.Contains(effects, k.Effect()) {
			continue
		}
		kinds = append(kinds, single(k.Weight(), func(a, _ string) event {
			if k.Everywhere {
				a = schedule.Servers
			}
			return r.vary(diskFault(a, k.Fault, k.Disks...))
		}))
	}
	return kinds
}

// vary draws what the list of disk faults leaves open.
func (r *randomScript) vary(e event) event {
	switch e.Fault {
	case baddisk.Stall, baddisk.Pauses:
		e.Calls = chance.Pick(r.rnd, baddisk.Writes, baddisk.Syncs)
	case baddisk.WriteError:
		e.Calls = chance.Pick(r.rnd, baddisk.Writes, baddisk.Syncs)
		e.Errors = r.rnd.IntN(4)
	case baddisk.Slow:
		e.Flush = baddisk.DrawFlushTime(r.rnd)
		if r.oneIn(3) {
			e.Period = chance.Pick(r.rnd, 300*time.Millisecond, 2*time.Second, 7*time.Second)
		}
	}
	return e
}

// hungReadKinds are stalls of a data disk of which nothing is cached.
func (r *randomScript) hungReadKinds() []kind {
	reads := single(1, func(a, _ string) event {
		e := diskFault(a, baddisk.Stall, baddisk.Data)
		e.Calls = baddisk.Reads
		return e
	})
	return []kind{reads, {2, func(a, b string, lasts time.Duration) []event {
		writes := r.vary(diskFault(a, baddisk.Stall, baddisk.Data))
		writes.For = lasts
		return append(reads.draw(a, b, lasts), writes)
	}}}
}

func (r *randomScript) dataLossKinds() []kind {
	return []kind{r.simple(2, schedule.Wipe), r.simple(1, schedule.EraseLog)}
}

func between(verb schedule.Verb, from, to string) event {
	return event{Verb: verb, On: names{from}, To: names{to}}
}

func (r *randomScript) networkKinds() []kind {
	return []kind{
		r.simple(4, schedule.Isolate),
		single(7, func(a, b string) event {
			return event{Verb: schedule.Cut, On: names{a}, To: names{b}, OneWay: r.oneIn(2), Reset: r.oneIn(2)}
		}),
		single(4, func(a, _ string) event { return between(schedule.Cut, schedule.Leader, a) }),
		single(2, func(a, _ string) event {
			return event{Verb: schedule.SlowLink, On: names{a}, Time: r.upTo(400 * time.Millisecond)}
		}),
		single(2, func(a, _ string) event {
			return event{Verb: schedule.SlowLink, On: names{a}, Bytes: chance.Pick(r.rnd, 125_000, 1_250_000)} // 1 or 10 Mbit/s
		}),
		single(3, func(_, _ string) event {
			const noticed = 15 * time.Second // leader placement ignores shorter delays
			delay := 60*time.Millisecond + r.upTo(100*time.Millisecond)
			return event{Verb: schedule.SlowLink, On: names{schedule.Leader}, Time: delay, For: noticed}
		}),
	}
}

// lossKinds drop some of the packets between one server, often the leader, and one other node or all.
func (r *randomScript) lossKinds() []kind {
	one := func(a string) string { return chance.Pick(r.rnd, a, schedule.Leader, schedule.Leader) }
	others := func(b string) string { return chance.Pick(r.rnd, b, schedule.Nodes, schedule.Nodes, schedule.Nodes) }
	return []kind{
		single(4, func(a, b string) event { return between(schedule.DropLarge, one(a), others(b)) }),
		single(2, func(a, b string) event { return between(schedule.DropLarge, others(b), one(a)) }),
		single(2, func(a, b string) event { return between(schedule.Firewall, others(b), one(a)) }),
		single(1, func(a, b string) event { return between(schedule.Firewall, one(a), others(b)) }),
	}
}

func (r *randomScript) processKinds() []kind {
	return []kind{
		r.simple(5, schedule.Kill),
		r.simple(3, schedule.Stop),
		r.simple(2, schedule.Leave),
		r.simple(5, schedule.PowerCut),
		r.simple(1, schedule.PowerCut, schedule.Nodes),
		r.simple(4, schedule.Pause),
		r.simple(1, schedule.Pause, schedule.Servers),
		single(2, func(a, _ string) event {
			return r.withLoss(event{Verb: schedule.CutInSnapshot, On: names{a}, Percent: chance.Pick(r.rnd, 100, r.rnd.IntN(100))})
		}),
		single(3, func(a, _ string) event {
			step := chance.Pick(r.rnd, time.Second, time.Hour, 365*24*time.Hour)
			return event{Verb: schedule.StepClock, On: names{chance.Pick(r.rnd, a, schedule.Leader)}, Time: chance.Pick(r.rnd, step, -step)}
		}),
		{4, func(a, _ string, _ time.Duration) []event { return []event{r.plain(schedule.Transfer, a)} }},
		{5, r.loseUnsyncedEntries},
	}
}

// absenceKinds take away one server, all servers, or a client node.
func (r *randomScript) absenceKinds() []kind {
	kinds := []kind{r.simple(2, schedule.Kill, schedule.Servers), r.simple(1, schedule.Pause, schedule.Servers)}
	for _, verb := range schedule.Outages {
		kinds = append(kinds, r.simple(2, verb))
	}
	return append(kinds, r.clientKinds()...)
}

// loseUnsyncedEntries isolates all servers except a and b, and hangs both disks of a, so that new entries reach only the disk
// of b. Then a loses power, and restarts while b is isolated. Any of those entries that was acknowledged would be lost.
func (r *randomScript) loseUnsyncedEntries(a, b string, lasts time.Duration) []event {
	stall := diskFault(a, baddisk.Stall, baddisk.Disks...)
	stall.For = lasts + time.Millisecond
	return []event{
		{Verb: schedule.Isolate, On: without(r.members, a, b), For: stall.For},
		stall,
		{Verb: schedule.PowerCut, On: names{a}, After: lasts, For: 2 * time.Millisecond},
		{Verb: schedule.Isolate, On: names{b}, After: lasts, For: 10 * time.Second},
	}
}

// leaderKinds take the leader of a partition away.
func (r *randomScript) leaderKinds() []kind {
	return []kind{
		r.simple(3, schedule.Kill, schedule.Leader),
		r.simple(1, schedule.Pause, schedule.Leader),
		single(3, func(_, _ string) event { return between(schedule.Cut, schedule.Leader, schedule.Servers) }),
	}
}

func (r *randomScript) clientKinds() (kinds []kind) {
	for _, client := range schedule.ClientNames[:r.Cluster.Clients] {
		for _, verb := range schedule.Outages {
			kinds = append(kinds, r.simple(1, verb, client))
		}
		kinds = append(kinds, single(1, func(a, _ string) event { return between(schedule.Cut, client, a) }))
	}
	return kinds
}
