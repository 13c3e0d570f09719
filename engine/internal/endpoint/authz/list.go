// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"context"
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/keylist"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// aclPartition holds the tokens and their rules.
const aclPartition = "default"

// errRulesChanged restarts a list before its first piece.
var errRulesChanged = errors.New("the token's rules have changed")

type pieceFunc = func(kv.Answer, contract.Meta) error

// List authorizes a list, passes it to Backend.List and filters each piece.
func (g *Guard) List(ctx context.Context, partition string, q kv.Query, c contract.Consistency, piece pieceFunc) error {
	for {
		err := g.tryList(ctx, partition, q, c, piece)
		if !errors.Is(err, errRulesChanged) {
			return err
		}
	}
}

func (g *Guard) tryList(ctx context.Context, partition string, q kv.Query, c contract.Consistency, piece pieceFunc) error {
	id, err := g.reader(ctx, c)
	if err != nil {
		return err
	}
	filter, err := acl.FilterKeys(id, q.Key)
	if err != nil {
		return err
	}
	if filter.Restricts() {
		piece = readablePieces(ctx, filter, q.Separator, piece)
		q.Separator = "" // the filter needs the whole keys
	}
	confirmed := id == nil
	return g.backend.List(ctx, partition, q, c, func(a kv.Answer, m contract.Meta) error {
		if confirmed {
			return piece(a, m)
		}
		current, err := g.identityAt(ctx, partition, c, a.Index)
		if err == nil {
			err = current.CheckList(q.Key)
		}
		if err != nil {
			return err
		}
		if current != id && current.Fingerprint(aclrules.Key) != id.Fingerprint(aclrules.Key) {
			return errRulesChanged
		}
		confirmed = true
		return piece(a, m)
	})
}

// readablePieces filters the pieces of a list that was read without its separator, and then applies that.
func readablePieces(ctx context.Context, filter acl.KeyFilter, separator string, piece pieceFunc) pieceFunc {
	listing := filter.Listing(separator)
	found := false
	return func(a kv.Answer, m contract.Meta) error {
		a.Entries = FilterReadable(ctx, a.Entries, func(e *kv.Entry) bool { return filter.Allows(e.Key) })
		names := make([]string, 0, len(a.Keys))
		hidden := false
		for _, key := range a.Keys {
			name, outcome := listing.Add(key)
			if outcome == keylist.Listed {
				names = append(names, name)
			}
			hidden = hidden || outcome == keylist.Hidden
		}
		if hidden {
			MarkFiltered(ctx)
		}
		a.Keys = names
		found = found || len(a.Entries) > 0 || len(a.Keys) > 0
		a.Found = found
		return piece(a, m)
	}
}

// identityAt returns the caller's identity in a state that is no older than a list with the given index. The index covers changes
// of permissions, so a watcher that received it with the earlier rules would never be woken for the later ones.
func (g *Guard) identityAt(ctx context.Context, partition string, c contract.Consistency, index uint64) (*acl.Identity, error) {
	mayBeForwarded := c != contract.Stale
	anyKey := kv.Query{Kind: kv.QueryGet} // the empty name has the index of the last change of any key
	if mayBeForwarded && partition == aclPartition && !g.hasApplied(ctx, anyKey, index) {
		if err := g.catchUpWithACLs(ctx); err != nil {
			return nil, err
		}
	}
	return g.Identity(ctx)
}

// catchUpWithACLs waits until this server has the leader's tokens and rules. It does not wait if it lacks only other changes, so a
// follower with a stalled disk can still forward lists.
func (g *Guard) catchUpWithACLs(ctx context.Context) error {
	q := kv.Query{Kind: kv.QueryACL}
	atLeader, _, err := g.backend.Read(ctx, aclPartition, q, contract.Default)
	if err == nil && !g.hasApplied(ctx, q, atLeader.Index) {
		_, _, err = g.backend.Catalog(ctx, aclPartition, contract.Default)
	}
	return err
}

// hasApplied reports whether the result of a query has reached an index in this server's own state.
func (g *Guard) hasApplied(ctx context.Context, q kv.Query, index uint64) bool {
	local, _, err := g.backend.Read(ctx, aclPartition, q, contract.Stale)
	return err == nil && local.Index >= index
}
