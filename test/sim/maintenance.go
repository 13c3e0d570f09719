// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// findsServers reports whether the servers maintain their list themselves, so that one may replace another.
func (w *world) findsServers() bool { return w.discovers() || len(w.config.Expect) > 0 }

// retire ends servers for good, without telling the cluster.
func (w *world) retire(e schedule.Event) {
	for _, s := range w.machines(e.On) {
		e.Verb = e.By
		s.takeAway(e) // add ends the fault
		s.awaitStopped()
		w.setMembers(without(w.members(), s))
	}
}

// dismissRetired does what the manual asks of an operator who has stopped servers for good: it forces them to leave. That is
// not necessary if new servers have promptly taken their places in a cluster of odd size.
func (w *world) dismissRetired() {
	members := w.members()
	if len(members) == w.largest && len(members)%2 == 1 && w.excuses.age() < keepsVoteFor {
		return
	}
	w.await("the retired servers are removed", convergeTime, func(ctx context.Context) error {
		leader := w.leader("default")
		if leader == nil {
			return errors.New("there is no leader")
		}
		for _, m := range leader.configuration("default") {
			if slices.Contains(members, w.byName[m.Node]) {
				continue
			}
			err := leader.api.ForceLeave(ctx, m.Node, false)
			if err != nil { // gossip has forgotten it in a restart
				err = leader.api.RemoveServer(ctx, "", m.ID)
			}
			return errors.Join(fmt.Errorf("%s is a member", m.ID), err)
		}
		return nil
	})
}

// rebuild replaces all servers by empty ones with the same names and addresses, and restores a snapshot there. Client
// nodes follow unaided, even if the server in their retry_join is gone.
func (w *world) rebuild() {
	members := w.members()
	var snapshot bytes.Buffer
	saved := w.await("a snapshot is saved", convergeTime, func(ctx context.Context) error {
		snapshot.Reset()
		return members[0].api.SaveSnapshot(ctx, &snapshot, api.Read{})
	})
	if !saved {
		return
	}
	defer w.load.Load().Recovering()()
	start := down(members, (*machine).reset)
	for _, s := range members {
		s.awaitStopped()
	}
	w.forgetCluster()
	start()
	w.await("the snapshot is restored", convergeTime, func(ctx context.Context) error {
		archive := bytes.NewReader(snapshot.Bytes())
		return members[0].api.RestoreSnapshot(ctx, archive, archive.Size(), api.Restore{OtherCluster: true})
	})
	w.awaitWrites(members)
}

// forgetCluster tells the judge that a new cluster may reuse the IDs and the terms of the old one.
func (w *world) forgetCluster() {
	for _, s := range w.all {
		s.recoveries.Add(1)
	}
	for _, x := range w.clients() {
		x.mayFollow.Store(true)
	}
	w.state.Lock()
	defer w.state.Unlock()
	clear(w.state.wiped)
}

// upgrade restarts each node with the next version when autopilot is healthy, and then raises the format level. There is only
// one binary, so the level stays the same, but each server has to report the one that it supports.
func (w *world) upgrade(nodes []*machine) {
	for _, s := range nodes {
		start := w.stopAndWait(s, (*machine).terminate)
		s.upgrades.Add(1)
		start()
		w.awaitWrites([]*machine{s})
		w.awaitAutopilot()
	}
	for _, s := range w.members() {
		w.await("the level can be raised through "+s.name, w.progressTime(), func(ctx context.Context) error {
			level, err := s.api.Level(ctx, "")
			if err != nil {
				return err
			}
			if level.Known == 0 || len(level.Servers) != len(w.members()) {
				return fmt.Errorf("the servers support the levels %v", level.Servers)
			}
			return s.api.RaiseLevel(ctx, "")
		})
	}
}

func (s *machine) version() string { return fmt.Sprint("0.6.", s.upgrades.Load()) }
