// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"context"
	"errors"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// aclPartition holds the tokens and their rules.
const aclPartition = "default"

// errRulesChanged restarts a list before its first piece.
var errRulesChanged = errors.New("the token's rules have changed")

type pieceFunc = func(kv.Answer, contract.Meta) error

// List authorizes a list, passes it to Lister.List and filters each piece.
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
	if err == nil {
		err = id.CheckList(q.Key)
	}
	if err != nil {
		return err
	}
	if !id.MayAll(acl.Key, q.Key, acl.Read) {
		piece = readablePieces(ctx, id, q, piece)
		q.Separator = ""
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
		if current != id && current.Fingerprint(acl.Key) != id.Fingerprint(acl.Key) {
			return errRulesChanged
		}
		confirmed = true
		return piece(a, m)
	})
}

// readablePieces filters the pieces of a list. It applies the separator only afterwards, so that the prefixes of unreadable keys
// are not revealed either.
func readablePieces(ctx context.Context, id *acl.Identity, q kv.Query, piece pieceFunc) pieceFunc {
	last := ""
	found := false
	may := func(key string) bool { return id.May(acl.Key, key, acl.Read) }
	return func(a kv.Answer, m contract.Meta) error {
		a.Entries = FilterReadable(ctx, a.Entries, func(e *kv.Entry) bool { return may(e.Key) })
		keys := FilterReadable(ctx, a.Keys, func(k *string) bool { return may(*k) })
		a.Keys = make([]string, 0, len(keys))
		for _, k := range keys {
			if i := strings.Index(k[len(q.Key):], q.Separator); i >= 0 && q.Separator != "" {
				k = k[:len(q.Key)+i+len(q.Separator)]
			}
			if k != last || !found {
				a.Keys = append(a.Keys, k)
			}
			last = k
			found = true
		}
		found = found || len(a.Entries) > 0
		a.Found = found
		return piece(a, m)
	}
}

// identityAt returns the caller's identity in a state that is no older than a list with the given index. The index covers changes
// of permissions, so a watcher that received it with the earlier rules would never be woken for the later ones.
func (g *Guard) identityAt(ctx context.Context, partition string, c contract.Consistency, index uint64) (*acl.Identity, error) {
	mayBeForwarded := c != contract.Stale && g.node.Has(request.Replication)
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
