// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"context"
	"errors"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// maxSessionLag is how long a follower waits for its own copy of the sessions, before it forwards a list to the leader.
const maxSessionLag = 500 * time.Millisecond

// noSession reads only the index of the sessions, because no ID contains a slash.
var noSession = kv.Query{Kind: kv.QuerySession, Key: "/"}

// errSessionsDiffer means that this node's copy of the sessions does not satisfy the consistency mode of a request.
var errSessionsDiffer = errors.New("this node's sessions differ from the leader's")

// ReadableSessions is the sessions of one state, of which a response may show only those that ID may read.
type ReadableSessions struct {
	All kv.SessionList
	ID  *acl.Identity
}

// Sessions returns a view with at least the sessions of a node, or with all if node is empty. It calls hold with the size of
// sessions that had to be copied from the leader.
func (g *Guard) Sessions(
	ctx context.Context, partition, node string, c contract.Consistency, hold func(bytes int) error,
) (ReadableSessions, contract.Meta, error) {
	if _, err := g.reader(ctx, c); err != nil {
		return ReadableSessions{}, contract.Meta{}, err
	}
	all, m, err := g.ownSessions(ctx, partition, c)
	if errors.Is(err, errSessionsDiffer) {
		all, m, err = g.copySessions(ctx, partition, node, c, hold)
	}
	if err != nil {
		return ReadableSessions{}, m, err
	}
	if _, err := g.reader(ctx, c); err != nil { // by catching up, the node may have learned of a migration
		return ReadableSessions{}, m, err
	}
	id, err := g.identityAt(ctx, partition, c, all.Index())
	return ReadableSessions{all, id}, m, err
}

// ownSessions returns this node's copy of the sessions if that satisfies a consistency mode, and otherwise errSessionsDiffer.
func (g *Guard) ownSessions(ctx context.Context, partition string, c contract.Consistency) (kv.SessionList, contract.Meta, error) {
	required, m, err := g.backend.Read(ctx, partition, noSession, c)
	if err != nil {
		return kv.SessionList{}, m, err
	}
	state, _, err := g.backend.Keyspace(ctx, partition, "", contract.Stale, 0)
	if err == nil && state.Sessions().Index() < required.Index {
		state, _, err = g.backend.Keyspace(ctx, partition, "", c, maxSessionLag)
	}
	if errors.Is(err, contract.ErrNotReady) {
		return kv.SessionList{}, m, errSessionsDiffer
	}
	if err != nil {
		return kv.SessionList{}, m, err
	}
	all := state.Sessions()
	if all.Index() < required.Index {
		return all, m, errSessionsDiffer
	}
	// A follower can apply a change before the leader does. It must not return that change yet, or a later read at the leader
	// could return older data.
	if all.Index() > required.Index && c != contract.Stale {
		required, m, err = g.backend.Read(ctx, partition, noSession, c)
		if err == nil && all.Index() > required.Index {
			err = errSessionsDiffer
		}
	}
	return all, m, err
}

// copySessions reads the sessions from the backend. Their size is unknown until they arrive, as for the results of a transaction.
func (g *Guard) copySessions(
	ctx context.Context, partition, node string, c contract.Consistency, hold func(bytes int) error,
) (_ kv.SessionList, m contract.Meta, err error) {
	const entryBytes = 128 // with the ID
	var a kv.Answer
	err = g.Produce(ctx, kv.MaxTxnAnswer, func() (err error) {
		a, m, err = g.backend.Read(ctx, partition, kv.Query{Kind: kv.QuerySessions, Key: node}, c)
		if err != nil {
			return err
		}
		bytes := 0
		for i := range a.Entries {
			bytes += entryBytes + len(a.Entries[i].Value)
		}
		return hold(bytes)
	})
	return kv.SessionListOf(a), m, err
}
