// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package generate

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// operations are the steps of ordinary maintenance. Consul recovers from each without an operator.
var operations = []func(*randomScript){
	func(r *randomScript) { r.interrupt(schedule.Stop) },
	func(r *randomScript) { r.interrupt(schedule.Kill) },
	func(r *randomScript) { r.interrupt(schedule.Pause) },
	func(r *randomScript) { r.interrupt(schedule.Leave) },
	(*randomScript).replaceServer,
	(*randomScript).addServer,
	(*randomScript).removeServer,
	(*randomScript).changeAddress,
	(*randomScript).loseVolume,
	func(r *randomScript) { r.do(schedule.Rebuild) },
	func(r *randomScript) { r.do(schedule.Upgrade, schedule.Nodes) },
	(*randomScript).rebootClient,
	(*randomScript).joinByScript,
}

// Operations returns a random cluster that is configured as for Consul, and a number of random steps. With one seed in four, a
// node is away for many minutes.
func Operations(seed uint64, count int) schedule.Schedule {
	r := &randomScript{rnd: rand.New(rand.NewPCG(seed, 2))}
	r.Cluster = schedule.Cluster{
		Servers: chance.Pick(r.rnd, minServers, minServers, maxServers), Clients: chance.Pick(r.rnd, 1, 2),
		Discovery: chance.Pick(r.rnd, schedule.ByAddress, schedule.ByTag), TLS: r.oneIn(3), ACLs: r.oneIn(2), Side: r.oneIn(2), Seed: seed,
	}
	r.useScale(r.rnd, seed%4 == 3)
	return r.maintain(chance.Shuffled(r.rnd, slices.Repeat(operations, count))[:count])
}

// EveryOperation returns short schedules of small clusters, which together have each kind of step once.
func EveryOperation(seed uint64) (all []schedule.Schedule) {
	rnd := rand.New(rand.NewPCG(seed, 3))
	for steps := range slices.Chunk(chance.Shuffled(rnd, operations), 4) {
		r := &randomScript{rnd: rnd}
		r.scale = scale{rnd: rnd, short: shortSteps[:2]}
		secured := len(steps) < 4 // handshakes take most of the CPU time
		r.Cluster = schedule.Cluster{Servers: minServers, Clients: 1, Discovery: schedule.ByAddress, TLS: secured, ACLs: secured || r.oneIn(2), Seed: seed}
		all = append(all, r.maintain(steps))
	}
	return all
}

// maintain takes the steps, and lets the cluster settle after each.
func (r *randomScript) maintain(steps []func(*randomScript)) schedule.Schedule {
	r.members = slices.Clone(schedule.ServerNames[:r.Cluster.Servers])
	for i, step := range steps {
		if i > 0 {
			r.do(schedule.Settle)
		}
		step(r)
	}
	return r.Schedule
}

func (r *randomScript) anyServer() string { return chance.Pick(r.rnd, r.members...) }

func (r *randomScript) anyClient() string {
	return chance.Pick(r.rnd, schedule.ClientNames[:r.Cluster.Clients]...)
}

// anyEnd returns a way in which a process ends.
func (r *randomScript) anyEnd() schedule.Verb {
	return chance.Pick(r.rnd, schedule.Stop, schedule.Leave, schedule.Kill, schedule.PowerCut)
}

func (r *randomScript) absence() time.Duration { return r.duration(0) }

// interrupt takes a server away for a while.
func (r *randomScript) interrupt(by schedule.Verb) {
	r.add(event{Verb: by, On: names{chance.Pick(r.rnd, r.anyServer(), schedule.Leader)}, For: r.absence()})
}

// join starts a spare server, at its former address or a new one.
func (r *randomScript) join(spare string) {
	if r.oneIn(2) {
		r.do(schedule.Readdress, spare)
	}
	r.do(schedule.Add, spare)
	r.members = append(r.members, spare)
}

func (r *randomScript) anySpare() string {
	return chance.Pick(r.rnd, without(schedule.ServerNames, r.members...)...)
}

func (r *randomScript) retire(server string) {
	r.add(event{Verb: schedule.Retire, On: names{server}, By: r.anyEnd()})
	r.members = without(r.members, server)
}

// makeRoom retires a server if there is no spare.
func (r *randomScript) makeRoom() {
	if len(r.members) == maxServers {
		r.retire(r.anyServer())
		r.do(schedule.Settle)
	}
}

func (r *randomScript) addServer() {
	r.makeRoom()
	r.join(r.anySpare())
}

func (r *randomScript) removeServer() {
	if len(r.members) == minServers {
		r.join(r.anySpare())
		r.do(schedule.Settle)
	}
	r.retire(r.anyServer())
}

// replaceServer ends a server before or after its successor starts. The successor may have its name, or its address.
func (r *randomScript) replaceServer() {
	old := r.anyServer()
	if len(r.members) < maxServers && r.oneIn(3) {
		r.join(r.anySpare())
		r.wait(r.absence())
		r.retire(old)
		return
	}
	r.retire(old)
	r.wait(r.absence())
	successor := r.anySpare()
	if successor != old && r.oneIn(2) {
		r.do(schedule.SwapAddresses, old, successor)
	}
	r.join(successor)
}

func (r *randomScript) changeAddress() {
	node := chance.Pick(r.rnd, r.anyServer(), r.anyServer(), r.anyClient())
	r.do(r.anyEnd(), node)
	r.do(schedule.Readdress, node)
	r.wait(r.absence())
}

func (r *randomScript) loseVolume() {
	r.add(event{Verb: schedule.Wipe, On: names{r.anyServer()}, For: r.absence()})
}

// rebootClient may do so while the first server is down, which is the only one that a client node may have in retry_join.
func (r *randomScript) rebootClient() {
	client := r.anyClient()
	if r.oneIn(2) {
		r.add(event{Verb: r.anyEnd(), On: names{client}, For: r.absence()})
		return
	}
	r.do(schedule.Kill, slices.Min(r.members))
	r.add(event{Verb: schedule.PowerCut, On: names{client}, For: time.Second})
	r.wait(30 * time.Second) // long enough for the judge to report that it finds no server
}

// joinByScript has a script join a new server, all servers of a new cluster, or a client node that has left.
func (r *randomScript) joinByScript() {
	switch r.rnd.IntN(3) {
	case 0:
		r.makeRoom()
		spare := r.anySpare()
		r.do(schedule.JoinByScript, spare)
		r.join(spare)
	case 1:
		r.do(schedule.JoinByScript, schedule.Servers)
		r.do(schedule.Rebuild)
	default:
		client := r.anyClient()
		r.do(schedule.JoinByScript, client)
		r.do(schedule.Leave, client)
	}
}
