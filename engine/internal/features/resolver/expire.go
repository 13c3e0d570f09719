// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package resolver

import (
	"bytes"
	"context"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// expireInterval is the time between rounds, each of which deletes all expired tokens. They are already refused because of
// their expiration time, so it only bounds the space that they take.
const expireInterval = 10 * time.Second

// expire deletes expired tokens and notes when the credentials of auth methods expire, for one term.
func (a *Resolver) expire(ctx context.Context, l feature.Leader) {
	defer a.credentials.Store(nil)
	acl.LogAllWarnings(a.opts.Logger, a.state())
	var scanned uint64 // the index of the ACL table in the last round
	var first time.Time
	for {
		select {
		case <-alignedtick.Next(expireInterval):
		case <-ctx.Done():
			return
		}
		state, now := a.state(), time.Now()
		index := state.Index(kv.Query{Kind: kv.QueryACL})
		if !modeOf(state.Settings().Set).on || index == scanned && (first.IsZero() || now.Before(first)) {
			continue
		}
		a.credentials.Store(new(methodCredentials(state)))
		var cmds []kv.Command
		cmds, first = expiredTokens(state, now)
		scanned = index
		if err := feature.ProposeAll(cmds, func(batch ...kv.Command) error { return l.Propose(ctx, batch...) }); err != nil {
			a.opts.Logger.Debug("could not delete expired tokens; retrying", "tokens", len(cmds), "error", err)
		}
	}
}

// expiredTokens returns the commands that delete the expired tokens, and the earliest expiration time of any token.
func expiredTokens(state kv.Catalog, now time.Time) (cmds []kv.Command, first time.Time) {
	for _, o := range state.Objects(kv.ACL, acl.TokenPrefix) {
		if !bytes.Contains(o.JSON, []byte(`"ExpirationTime"`)) { // most tokens have none, and need no decoding
			continue
		}
		expires := acl.Decode[struct{ ExpirationTime time.Time }](&o).ExpirationTime
		if expires.IsZero() {
			continue
		}
		if first.IsZero() || expires.Before(first) {
			first = expires
		}
		if now.After(expires) {
			deletion := kv.ACL.DeleteIf(o.Name, o.ModifyIndex) // a new token may get the same accessor meanwhile
			cmds = append(cmds, kv.Command{Op: kv.OpObjects, Value: kv.AppendTxn(nil, []kv.TxnOp{deletion})})
		}
	}
	return cmds, first
}
