// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package generate

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// A Phase is a kind of section of a random schedule.
type Phase string

// The phases.
const (
	Overlapping Phase = "random"
	Lasting     Phase = "lasting"
	Damage      Phase = "damage"
	Membership  Phase = "membership"
	Recovery    Phase = "recovery"
)

var phases = map[Phase]func(*randomScript){
	Overlapping: (*randomScript).overlapFaults,
	Lasting:     (*randomScript).lastingFault,
	Damage:      (*randomScript).damageServer,
	Membership:  (*randomScript).changeMembers,
	Recovery:    (*randomScript).recoverCluster,
}

// Phases returns all kinds of phase.
func Phases() []Phase { return slices.Sorted(maps.Keys(phases)) }

// The operator keeps the number of servers in this range.
const minServers, maxServers = 3, 5

type randomScript struct {
	script
	rnd     *rand.Rand
	members names
}

// Random returns a random cluster under its full load, and a number of phases of about a minute each. They are of the given
// kind, or of random ones if that is empty. With one seed in seven, a lasting fault takes many minutes.
func Random(seed uint64, count int, only Phase) schedule.Schedule {
	r := &randomScript{rnd: rand.New(rand.NewPCG(seed, 1))}
	r.Cluster = r.drawCluster(seed)
	r.useScale(r.rnd, seed%7 == 6)
	r.members = slices.Clone(schedule.ServerNames[:r.Cluster.Servers])
	for i := range count {
		phase := chance.Pick(r.rnd, Overlapping, Overlapping, Overlapping, Lasting, Lasting, Lasting, Lasting,
			Damage, Damage, Membership, Membership, Membership, Recovery)
		if r.scale.long && i == count-1 {
			phase = Lasting
		}
		phase = cmp.Or(only, phase)
		if i > 0 && phase != Overlapping {
			r.do(schedule.Settle)
		}
		phases[phase](r)
	}
	return r.Schedule
}

func (r *randomScript) oneIn(n int) bool { return chance.OneIn(r.rnd, n) }

func (r *randomScript) upTo(limit time.Duration) time.Duration {
	return chance.UpTo(r.rnd, limit).Truncate(time.Millisecond)
}

// partition returns a partition's name, or the empty string for the default one.
func (r *randomScript) partition() string {
	return chance.Pick(r.rnd, append(r.Cluster.Partitions()[1:], "")...)
}

func (r *randomScript) drawCluster(seed uint64) schedule.Cluster {
	rnd := r.rnd
	c := schedule.Cluster{
		Servers:        chance.Pick(rnd, minServers, maxServers),
		Clients:        chance.Pick(rnd, 0, 0, 1, 2),
		Backend:        chance.Pick(rnd, baddisk.WAL, baddisk.WAL, baddisk.BoltDB),
		TwoStores:      r.oneIn(4),
		Side:           !r.oneIn(4),
		Verify:         true,
		Gossip:         r.oneIn(2),
		TLS:            r.oneIn(4),
		ACLs:           r.oneIn(2),
		Backups:        r.oneIn(3),
		Hop:            time.Duration(chance.Pick(rnd, 0, 0, 1, 5, 20, 60)) * time.Millisecond,
		Scrub:          chance.Pick(rnd, 0, 15*time.Second),
		QuickAutopilot: true,
		DemoteAfter:    chance.Pick(rnd, 0, 4*time.Second),
		Preferred:      chance.Pick(rnd, "", "zone=0", "zone=1"),
		FullLoad:       true,
		Seed:           seed,
	}
	c.ExitIfQuorum = c.Side && seed%3 == 0
	c.AlwaysHedge = c.Side && r.oneIn(3)
	c.TinyJournal = c.Side && r.oneIn(5)
	if !r.oneIn(3) { // otherwise the defaults apply, and servers restart without a snapshot
		c.SnapshotThreshold = 64 + rnd.Uint64N(512)
		c.TrailingLogs = 32 + rnd.Uint64N(512)
	}
	if r.oneIn(4) {
		for range maxServers {
			c.Multipliers = append(c.Multipliers, chance.Pick(rnd, 1, 1, 2, 5))
		}
	}
	if seed%4 == 1 { // what a user gets who chooses only the machines and their disks
		c = schedule.Cluster{
			Servers: c.Servers, Clients: c.Clients, Side: seed%8 == 5, Gossip: c.Gossip, TLS: c.TLS, Hop: c.Hop,
			NoSettings: true, FullLoad: true, Seed: seed,
		}
	}
	return c
}

func (r *randomScript) overlapFaults() {
	r.deferFaults(30*time.Second+r.upTo(90*time.Second), r.dataLossKinds()...)
	r.do(schedule.Heal)
}

// deferFaults adds faults that overlap with each other, and with the events that follow.
func (r *randomScript) deferFaults(length time.Duration, more ...kind) {
	kinds := slices.Concat(r.allKinds(), more)
	for _, period := range chance.Periods(r.rnd, length) {
		r.addFault(kinds, period)
	}
}

// lastingFault lasts longer than the judge's bounds and storage.max_sync_duration, which few overlapping faults do. It
// impairs a disk or a link, or takes nodes away. In half of the cases, the leader then gets a second fault.
func (r *randomScript) lastingFault() {
	r.wait(baddisk.ArmTime)
	lasts := r.duration(beyondMinute)
	impairments := slices.Concat(r.diskKinds(baddisk.Slows, baddisk.Stalls), r.hungReadKinds(), r.lossKinds())
	r.addFault(chance.Pick(r.rnd, impairments, impairments, r.absenceKinds()), chance.Period{Lasts: lasts})
	if r.oneIn(2) {
		delay := r.upTo(10 * time.Second)
		r.addFault(r.leaderKinds(), chance.Period{At: delay, Lasts: lasts - delay})
	}
	r.do(schedule.Heal)
}

// withLoss draws what a power cut does to the unflushed writes.
func (r *randomScript) withLoss(e event) event {
	e.Loss = chance.Pick(r.rnd, schedule.LoseAll, schedule.LoseNone, schedule.LoseSome, schedule.LoseSome)
	if e.Loss == schedule.LoseSome {
		e.Seed = r.rnd.Uint64N(1000)
	}
	return e
}

// plain returns an event that needs no options other than those of a power cut.
func (r *randomScript) plain(verb schedule.Verb, on ...string) event {
	e := event{Verb: verb, On: on}
	if verb == schedule.PowerCut {
		return r.withLoss(e)
	}
	return e
}

func (r *randomScript) anyOutage() schedule.Verb {
	return chance.Pick(r.rnd, schedule.Kill, schedule.Kill, schedule.PowerCut, schedule.Stop, schedule.Isolate, schedule.Pause)
}

// halt ends a server's process in any way.
func (r *randomScript) halt(server string) {
	r.add(r.plain(chance.Pick(r.rnd, schedule.Kill, schedule.Stop, schedule.PowerCut), server))
}

// damageServer damages files of one server in a random situation. It leaves out a second damaged server: with damage in
// arbitrary places, two servers may need an operator.
func (r *randomScript) damageServer() {
	r.do(schedule.Cast, chance.Pick(r.rnd, names{victim, peer}, names{victim, peer}, names{peer, victim}, names{witness, peer, victim})...)
	situations := slices.DeleteFunc(slices.Clone(baddisk.Situations), func(s baddisk.Situation) bool { return s.PeerDamaged || s.PeerReturns })
	situation := chance.Pick(r.rnd, situations...)
	if situation.PeerDown {
		r.add(r.plain(r.anyOutage(), peer))
	}
	r.wait(r.upTo(20 * time.Second))
	if situation.Failover {
		stall := r.vary(diskFault(victim, baddisk.Stall, baddisk.Data))
		stall.Label = stallLabel
		r.add(stall)
		r.wait(r.upTo(5 * time.Second))
	}
	if situation.PowerCut || r.oneIn(4) {
		r.halt(victim)
	}
	r.add(event{Verb: schedule.Damage, On: names{victim}, Seed: r.rnd.Uint64N(1e6)})
	if situation.Failover {
		r.end(stallLabel)
	}
	r.do(schedule.Start, victim)
	r.wait(10 * time.Second)
	if r.oneIn(2) {
		r.add(event{Verb: schedule.Transfer, On: names{victim}, Partition: r.partition()})
	}
	r.do(schedule.Heal)
	r.wait(r.upTo(15 * time.Second))
	r.do(schedule.Scrub, victim)
}

// changeMembers changes the membership while a minority is unavailable and misses the changes. It then leaves only a bare
// majority of the voters available, which includes that minority.
func (r *randomScript) changeMembers() {
	members := chance.Shuffled(r.rnd, r.members)
	outdated := members[:min(chance.Pick(r.rnd, 0, 1, 1, 1, 2), (len(members)-1)/2)]
	for _, server := range outdated {
		r.add(r.plain(r.anyOutage(), server))
	}
	var faultTime time.Duration
	if r.oneIn(4) {
		faultTime = 20 * time.Second
		r.deferFaults(faultTime)
		r.wait(chance.QuietTime)
	}
	var spares names
	if len(members) == minServers || r.oneIn(2) {
		spares = chance.Shuffled(r.rnd, without(schedule.ServerNames, members...))
	}
	awaitWrite := event{Verb: schedule.AwaitWrite, Time: 10 * time.Second}
	for i := range chance.Pick(r.rnd, 1, 2, 2, 3) {
		r.add(awaitWrite)
		if i < len(spares) {
			r.do(schedule.Add, spares[i])
			r.members = append(r.members, spares[i])
		} else {
			r.shrink(outdated)
		}
	}
	r.wait(faultTime)
	r.add(awaitWrite)
	order := slices.Concat(outdated, chance.Shuffled(r.rnd, without(schedule.ServerNames, outdated...)))
	r.add(r.withLoss(event{Verb: schedule.KeepMajority, On: order, By: r.anyOutage()}))
	if r.oneIn(2) {
		restart := r.plain(chance.Pick(r.rnd, schedule.Kill, schedule.Stop, schedule.PowerCut), chance.Pick(r.rnd, r.members...))
		restart.For = time.Millisecond
		r.add(restart)
	}
	awaitWrite.Time = 50*time.Second + 10*r.Cluster.Heartbeat() // long enough for the judge to report a lack of progress
	r.add(awaitWrite)
	r.do(schedule.Settle)
}

// shrink removes a server or has one leave. Sometimes it only transfers leadership.
func (r *randomScript) shrink(outdated names) {
	server := chance.Pick(r.rnd, without(r.members, outdated...)...)
	if r.oneIn(8) {
		server = chance.Pick(r.rnd, r.members...)
	}
	switch {
	case len(r.members) > minServers && r.oneIn(3) && r.keepsPreferredLocality(server):
		r.do(schedule.Remove, server)
		r.members = without(r.members, server)
	case !slices.Contains(outdated, server) && !r.oneIn(8):
		r.do(schedule.Leave, server)
	default:
		r.add(event{Verb: schedule.Transfer, On: names{server}, Partition: r.partition()})
	}
}

// keepsPreferredLocality reports whether the preferred locality, if any, has a server after a removal. A plan requires the same.
func (r *randomScript) keepsPreferredLocality(removed string) bool {
	preferred := func(server string) bool { return schedule.LocalityOf(server) == r.Cluster.Preferred }
	return r.Cluster.Preferred == "" || slices.ContainsFunc(without(r.members, removed), preferred)
}

// recoverCluster loses a majority, recovers the survivors with peers.json, and replaces the lost servers.
func (r *randomScript) recoverCluster() {
	members := chance.Shuffled(r.rnd, r.members)
	n := min(chance.Pick(r.rnd, 1, 2, 2, 2), len(members)/2)
	survivors, lost := members[:n], members[n:]
	if r.oneIn(3) { // a survivor lags
		r.do(schedule.Isolate, chance.Pick(r.rnd, survivors...))
		r.wait(r.upTo(2 * time.Second))
	}
	r.add(r.withLoss(event{Verb: schedule.Abandon, On: lost}))
	r.do(schedule.Heal)
	r.wait(3*r.Cluster.Heartbeat() + r.upTo(5*time.Second))
	// A manual recovery gives all survivors the file, and `holdfast operator recover` only one.
	r.add(event{Verb: schedule.Recover, On: chance.Pick(r.rnd, survivors, survivors[:1], survivors[:1]), Time: r.upTo(3 * time.Second)})
	for _, server := range survivors {
		if r.oneIn(2) {
			r.halt(server)
			r.do(schedule.Start, server)
		}
	}
	if r.oneIn(4) {
		r.deferFaults(20 * time.Second)
		r.do(schedule.Heal)
	}
	if !r.oneIn(4) {
		r.add(event{Verb: schedule.Return, Count: chance.Pick(r.rnd, 0, 0, 0, 1, 10, 300)})
	}
	r.do(schedule.Replace)
}
