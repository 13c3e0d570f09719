// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// changeTime is how long the operator waits for a membership change that faults may prevent.
const changeTime = 10 * time.Second

// setMembers changes the list of servers in the configuration files, and has the nodes reload it.
func (w *world) setMembers(members []*machine) {
	slices.SortFunc(members, func(a, b *machine) int { return a.index - b.index })
	w.state.Lock()
	w.state.members = members
	w.state.Unlock()
	for _, s := range w.nodes() {
		s.reload(serverList(members))
	}
}

// add starts a spare server with empty stores.
func (w *world) add(s *machine) {
	if !w.isSpare(s) {
		return
	}
	s.reset()
	s.recoveries.Store(w.members()[0].recoveries.Load())
	w.setMembers(append(w.members(), s))
	s.addDownFaults(-1)
	poll(changeTime, func() bool { return slices.Contains(w.voters(), s) })
}

// remove makes one attempt to remove a server from every partition. If that succeeds, the server becomes a spare.
func (w *world) remove(ctx context.Context, s *machine) error {
	for _, p := range w.config.Partitions() {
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
	w.Note("%s is removed", s.name)
	w.Count("servers removed")
	s.addDownFaults(1)
	s.crash()
	w.setMembers(without(w.members(), s))
	return nil
}

// transfer requests a leadership transfer, which the leader may refuse.
func (w *world) transfer(partition string, to *machine) {
	leader := w.leader(partition)
	if leader == nil || leader == to {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), judge.RequestTime)
	defer cancel()
	err := leader.api.TransferLeader(ctx, partition, leader.idOf(partition, to))
	w.Note("transfer of %s from %s to %s: %v", partition, leader.name, to.name, err)
	if err == nil {
		w.Count("leadership transfers completed")
	}
}

// isSpare records a finding if the schedule uses a machine twice.
func (w *world) isSpare(s *machine) bool {
	if slices.Contains(w.nodes(), s) || s.original.Load() != nil {
		s.check(errors.New("the event needs a spare machine, but this one is in use"))
		return false
	}
	return true
}

// requestRemoval tries for a while to remove a server.
func (w *world) requestRemoval(s *machine) {
	s.removed.Store(true)
	ctx, cancel := context.WithTimeout(context.Background(), changeTime)
	defer cancel()
	poll(changeTime, func() bool { return w.remove(ctx, s) == nil })
}

// settle completes the removals, and waits until all nodes work.
func (w *world) settle() {
	w.tasks.Wait()
	w.resolveLosses()
	for _, s := range w.members() {
		if s.removed.Load() {
			w.await(s.name+" is removed", convergeTime, func(ctx context.Context) error { return w.remove(ctx, s) })
		}
	}
	if w.discovers() {
		w.dismissRetired()
		w.awaitApplications()
		w.awaitAutopilot()
		w.judgeSessions()
	}
	w.awaitWrites(w.nodes())
	w.awaitMembers(w.members())
	w.judgeFleetSettles()
	w.begun.Store(0)
	w.excuses.reset()
	w.largest = max(w.largest, len(w.members()))
}

// keepMajority makes all servers unavailable except for a majority of the voters, which it brings back.
func (w *world) keepMajority(e schedule.Event) (end func()) {
	voters := w.voters()
	if len(voters) == 0 {
		return nil
	}
	unlisted := without(voters, w.machines(e.On)...)
	listed := slices.DeleteFunc(w.machines(e.On), func(s *machine) bool { return !slices.Contains(voters, s) })
	kept := slices.Concat(listed, unlisted)[:len(voters)/2+1]
	w.Note("of the voters %v, only %v are available", namesOf(voters), namesOf(kept))
	e.Verb = e.By
	e.On = namesOf(without(w.members(), kept...))
	end = w.beginOutage(e)
	for _, s := range kept {
		s.endOutages()
	}
	return end
}
