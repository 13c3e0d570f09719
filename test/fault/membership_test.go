// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// changeTime is how long the operator waits for a membership change that faults may prevent.
const changeTime = 10 * time.Second

// outage has the servers that a phase keeps unavailable, each with the function that brings it back.
type outage map[*server]func()

func (o outage) servers() []*server { return slices.Collect(maps.Keys(o)) }

func (o outage) end(servers ...*server) {
	for _, s := range servers {
		if end := o[s]; end != nil {
			delete(o, s)
			end()
		}
	}
}

// changeMembers changes the membership while a minority is unavailable and misses the changes. It then leaves only
// a bare majority of the voters available. The monitor judges whether they make progress.
func (w *world) changeMembers(rnd *rand.Rand) {
	away := outage{}
	members := shuffled(rnd, w.members())
	outdated := members[:min(pick(rnd, 0, 1, 1, 1, 2), (len(members)-1)/2)]
	for _, s := range outdated {
		away[s] = w.takeAway(rnd, s)
	}
	var faults sync.WaitGroup
	if oneIn(rnd, 4) {
		own := rand.New(rand.NewPCG(rnd.Uint64(), 0))
		faults.Go(func() { w.randomFaults(own, 20*time.Second) })
		time.Sleep(quietPeriod)
	}
	grow := len(members) == minServers || len(members) < maxServers && oneIn(rnd, 2)
	for range pick(rnd, 1, 2, 2, 3) {
		w.awaitProbe(changeTime)
		w.changeOne(rnd, away, grow)
	}
	faults.Wait()
	w.awaitProbe(changeTime)
	w.bareMajority(rnd, away, outdated)
	away.end(away.servers()...)
	for _, s := range w.members() {
		if s.removed.Load() {
			w.await(s.name+" is removed", convergeTime, func(ctx context.Context) error { return w.remove(ctx, s) })
		}
	}
}

// changeOne adds a server, removes one, has one leave, or transfers leadership.
func (w *world) changeOne(rnd *rand.Rand, away outage, grow bool) {
	staying := slices.DeleteFunc(w.members(), func(s *server) bool { return s.removed.Load() })
	spares := without(w.all[:maxServers], w.members()...)
	s := pick(rnd, staying...)
	if available := without(staying, away.servers()...); len(available) > 0 && !oneIn(rnd, 8) {
		s = pick(rnd, available...)
	}
	switch {
	case grow && len(spares) > 0:
		s = pick(rnd, spares...)
		w.add(s)
		poll(changeTime, func() bool { return slices.Contains(w.voters(), s) })
	case len(staying) > minServers && oneIn(rnd, 3):
		w.note("%s is to be removed", s.name)
		s.removed.Store(true)
		ctx, cancel := context.WithTimeout(context.Background(), changeTime)
		defer cancel()
		poll(changeTime, func() bool { return w.remove(ctx, s) == nil }) // repeated at the end of the phase
	case away[s] == nil && !oneIn(rnd, 8):
		w.note("%s leaves", s.name)
		w.count("server leaves")
		away[s] = w.stopAndWait(s, (*server).leave)
	default:
		w.transfer(pick(rnd, w.partitionNames()...), s)
	}
}

// bareMajority makes all servers unavailable except for a majority of the voters, and waits for a write. That majority
// includes the outdated servers.
func (w *world) bareMajority(rnd *rand.Rand, away outage, outdated []*server) {
	voters := w.voters()
	if len(voters) == 0 {
		return
	}
	current := without(voters, outdated...)
	kept := append(without(voters, current...), shuffled(rnd, current)...)[:len(voters)/2+1]
	w.note("of the voters %v, only %v are available", namesOf(voters), namesOf(kept))
	w.count("bare majorities")
	for _, s := range without(w.members(), kept...) {
		if away[s] == nil {
			away[s] = w.takeAway(rnd, s)
		}
	}
	for _, s := range kept {
		if away[s] == nil && oneIn(rnd, 4) {
			w.restart(rnd, s)
		}
	}
	away.end(kept...)
	w.awaitProbe(maxDelay + w.progressTime() + 2*requestTime) // long enough for the monitor to report a stall
}

// setMembers changes the list of servers in the configuration files, and has the nodes reload it.
func (w *world) setMembers(members []*server) {
	slices.SortFunc(members, func(a, b *server) int { return a.index - b.index })
	w.state.Lock()
	w.state.members = members
	w.state.Unlock()
	for _, s := range w.nodes() {
		s.reload(serverList(namesOf(members)))
	}
}

// add starts a spare server with empty stores.
func (w *world) add(s *server) {
	w.note("%s is added", s.name)
	w.count("servers added")
	s.reset()
	s.recoveries.Store(w.members()[0].recoveries.Load())
	w.setMembers(append(w.members(), s))
	s.addDownFaults(-1)
}

// remove makes one attempt to remove a server from every partition. If that succeeds, the server becomes a spare.
func (w *world) remove(ctx context.Context, s *server) error {
	for _, p := range w.partitionNames() {
		leader := w.leader(p)
		switch leader {
		case nil:
			return fmt.Errorf("%s has no leader", p)
		case s:
			return errors.Join(fmt.Errorf("%s leads %s", s.name, p), s.api.TransferLeader(ctx, p, ""))
		}
		if id := leader.idOf(p, s); id != "" {
			if err := leader.api.RemoveServer(ctx, p, id); err != nil {
				return err
			}
		}
		if err := w.write(ctx, leader, p); err != nil { // an earlier attempt may be uncommitted
			return err
		}
		if w.leader(p) != leader || leader.idOf(p, s) != "" {
			return fmt.Errorf("%s may still be a member of %s", s.name, p)
		}
	}
	w.note("%s is removed", s.name)
	w.count("servers removed")
	s.addDownFaults(1)
	s.crash()
	w.setMembers(without(w.members(), s))
	return nil
}

// transfer requests a leadership transfer, which the leader may refuse.
func (w *world) transfer(partition string, to *server) {
	leader := w.leader(partition)
	if leader == nil || leader == to {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTime)
	defer cancel()
	err := leader.api.TransferLeader(ctx, partition, leader.idOf(partition, to))
	w.note("transfer of %s from %s to %s: %v", partition, leader.name, to.name, err)
	if err == nil {
		w.count("leadership transfers completed")
	}
}
