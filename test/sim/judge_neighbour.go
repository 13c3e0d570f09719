// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"context"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// A side is the cluster under test, or its neighbour.
type side string

const (
	ours   side = "ours"
	theirs side = "theirs"
)

const (
	// ownerKey has the side of the cluster that stores it.
	ownerKey = "neighbourhood/owner"
	// neighbourInterval is the pause between two rounds of judgeNeighbours, and neighbourTimeout limits its calls to one node.
	neighbourInterval = 3 * time.Second
	neighbourTimeout  = time.Second

	readsBesideNeighbour = "reads beside a neighbour"
)

func (s side) other() side {
	if s == ours {
		return theirs
	}
	return ours
}

// writtenKey is written through every node of a side, and lockKey is locked through them.
func (s side) writtenKey() string { return "neighbourhood/written/" + string(s) }
func (s side) lockKey() string    { return "neighbourhood/lock/" + string(s) }

// mark writes ownerKey.
func (w *world) mark(s side, through *api.Client) {
	w.await("the key "+ownerKey+" is "+string(s), convergeTime, func(ctx context.Context) error {
		return through.Put(ctx, ownerKey, []byte(s), api.Write{})
	})
}

// judgeNeighbours requires that no cluster serves the other's keys or acknowledges its writes, and that no lock has two holders.
func (w *world) judgeNeighbours() {
	if len(w.neighbours) == 0 {
		return
	}
	for _, s := range w.nodes() {
		w.judgeSide(ours, s.name, s.api, w.members()[0].api)
	}
	for _, n := range w.neighbours {
		w.judgeSide(theirs, n.machine, n.api, w.neighbours[0].api)
	}
}

// judgeSide uses a node as the applications of its side do. server is another node of that side. A failed request is no finding.
func (w *world) judgeSide(own side, name string, node, server *api.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), neighbourTimeout)
	defer cancel()
	stale := api.Read{Consistency: api.Stale}
	owner, _, err := node.Get(ctx, ownerKey, stale)
	if err != nil {
		return
	}
	w.Count(readsBesideNeighbour)
	if side(owner.Value) != own {
		w.Fail("%s serves the keys of the other cluster", name)
	}
	if _, _, err := node.Get(ctx, own.other().writtenKey(), stale); err == nil && side(owner.Value) == own {
		w.Fail("the cluster of %s has acknowledged a write of the other cluster", name)
	}
	if node.Put(ctx, own.writtenKey(), []byte(name), api.Write{}) != nil {
		return
	}

	// The first session that gets the lock keeps it.
	session, err := node.SessionCreate(ctx, api.SessionOptions{NodeChecks: []string{}})
	if err != nil {
		return
	}
	if held, err := node.Acquire(ctx, own.lockKey(), nil, session, api.Write{}); err != nil || !held {
		_ = node.SessionDestroy(ctx, session, "") // a session that stays is harmless
		return
	}
	lock, _, err := server.Get(ctx, own.lockKey(), api.Read{Consistency: api.Consistent})
	if err == nil && lock.Session != "" && lock.Session != session {
		w.Fail("the lock %s has two holders: %s, and %s through %s", own.lockKey(), lock.Session, session, name)
	}
}
