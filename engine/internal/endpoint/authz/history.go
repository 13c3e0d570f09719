// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// HistoryRight is the right of the routes for the history of keys.
var HistoryRight = perData(forwardHistory)

// mayUseHistory requires write permission on all keys of a span, and an operator's access. Old values can be secrets that a
// key's readers and writers never had, so no permission on keys suffices. Nothing is filtered: a restore needs all keys.
func mayUseHistory(id *acl.Identity, keys kv.KeySpan, operator aclrules.Access) error {
	check := id.Check
	if keys.Prefix {
		check = id.CheckAll
	}
	return cmp.Or(check(aclrules.Key, keys.Key, aclrules.Write), id.Check(aclrules.Operator, "", operator))
}

// scopeOfRuns returns the widest folder around keys whose history an identity may use, or else the keys themselves.
func scopeOfRuns(id *acl.Identity, keys kv.KeySpan) kv.KeySpan {
	for end := range len(keys.Key) + 1 {
		folder := kv.KeySpan{Key: keys.Key[:end], Prefix: true}
		if (end == 0 || keys.Key[end-1] == '/') && mayUseHistory(id, folder, aclrules.Read) == nil {
			return folder
		}
	}
	return keys
}

// ScopeOfRuns returns the kv.RunQuery.Scope for keys. It fails unless the caller may use their history.
func (g *Guard) ScopeOfRuns(ctx context.Context, keys kv.KeySpan, c contract.Consistency) (kv.KeySpan, error) {
	id, err := g.reader(ctx, c)
	if err != nil {
		return keys, err
	}
	return scopeOfRuns(id, keys), mayUseHistory(id, keys, aclrules.Read)
}

func forwardHistory(id *acl.Identity, f *forwarded) error {
	operator := aclrules.Read
	if f.Method == http.MethodDelete {
		operator = aclrules.Write
	}
	return mayUseHistory(id, kv.KeySpan{Key: f.rest, Prefix: f.params.Recurse}, operator)
}

// mayChangeHistory authorizes a kv.OpPurge or a kv.OpRestoreKeys.
func mayChangeHistory(id *acl.Identity, cmd *kv.Command) error {
	if cmd.Op == kv.OpPurge {
		return mayUseHistory(id, cmd.Span(), aclrules.Write)
	}
	return mayUseHistory(id, cmd.Span(), aclrules.Read)
}

// maxHistoryLag is how long a follower waits for its own copy of the history.
const maxHistoryLag = 5 * time.Second

// History returns a history, of which the caller may use only the part about keys.
func (g *Guard) History(ctx context.Context, partition string, keys kv.KeySpan, c contract.Consistency) (kv.History, contract.Meta, error) {
	return g.history(ctx, partition, keys, c, func(id *acl.Identity) error { return mayUseHistory(id, keys, aclrules.Read) })
}

func (g *Guard) history(
	ctx context.Context, partition string, keys kv.KeySpan, c contract.Consistency, permit func(*acl.Identity) error,
) (kv.History, contract.Meta, error) {
	authorize := func() error {
		id, err := g.reader(ctx, c)
		if err != nil {
			return err
		}
		return permit(id)
	}
	if err := authorize(); err != nil {
		return kv.History{}, contract.Meta{}, err
	}
	all, m, err := g.backend.Keyspace(ctx, partition, keys.Key, c, maxHistoryLag)
	if err != nil {
		return kv.History{}, m, err
	}
	return all.History(), m, authorize() // by catching up, the node may have learned of a migration or of other rules
}
