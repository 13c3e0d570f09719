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
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// expireInterval is the time between rounds, each of which deletes all expired tokens. They are already refused because of
// their expiration time, so it only bounds the space that they take.
const expireInterval = 10 * time.Second

// expire deletes expired tokens and notes which other tokens and which credentials of auth methods will expire, for one term.
func (a *Resolver) expire(ctx context.Context, l feature.Leader) {
	defer a.credentials.Store(nil)
	defer a.endingTokens.Store(nil)
	acl.LogAllWarnings(a.opts.Logger, a.state())
	var scanned uint64 // the index of the ACL table in the last round
	var due time.Time
	for {
		select {
		case <-alignedtick.Next(expireInterval):
		case <-ctx.Done():
			return
		}
		state, now := a.state(), time.Now()
		index := state.Index(kv.Query{Kind: kv.QueryACL})
		if !modeOf(state.Settings().Set).on || index == scanned && (due.IsZero() || now.Before(due)) {
			continue
		}
		a.credentials.Store(new(methodCredentials(state)))
		scan := scanTokens(state, now)
		a.endingTokens.Store(new(scan.ending))
		scanned, due = index, scan.due
		if err := feature.ProposeAll(scan.deletions, func(batch ...kv.Command) error { return l.Propose(ctx, batch...) }); err != nil {
			a.opts.Logger.Debug("could not delete expired tokens; retrying", "tokens", len(scan.deletions), "error", err)
		}
	}
}

// A tokenScan is what the expiration times of the tokens mean at one moment.
type tokenScan struct {
	deletions []kv.Command
	ending    []endingToken
	// due is the earliest time at which a token is to be reported or deleted. It is zero if none expires.
	due time.Time
}

func scanTokens(state kv.Catalog, now time.Time) (scan tokenScan) {
	for _, o := range state.Objects(kv.ACL, acl.TokenPrefix) {
		if !bytes.Contains(o.JSON, []byte(`"ExpirationTime"`)) { // most tokens have none, and need no decoding
			continue
		}
		token := acl.Decode[struct {
			AccessorID, AuthMethod     string
			CreateTime, ExpirationTime time.Time
		}](&o)
		if token.ExpirationTime.IsZero() {
			continue
		}
		validity := health.Validity{From: token.CreateTime, Until: token.ExpirationTime}
		due := validity.Until
		switch {
		case now.After(validity.Until):
			deletion := kv.ACL.DeleteIf(o.Name, o.ModifyIndex) // a new token may get the same accessor meanwhile
			scan.deletions = append(scan.deletions, kv.Command{Op: kv.OpObjects, Value: kv.AppendTxn(nil, []kv.TxnOp{deletion})})
		case token.AuthMethod != "" || validity.ShortLived(): // a program renews it
		case validity.Ending(now):
			scan.ending = append(scan.ending, endingToken{token.AccessorID, validity.Until})
		default:
			due = validity.EndingAt()
		}
		if scan.due.IsZero() || due.Before(scan.due) {
			scan.due = due
		}
	}
	scan.ending = firstToEnd(scan.ending)
	return scan
}
