// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/uuids"
)

// Every change of a token, a role or a policy raises the ACL index. If the check of one token shows that the leader still has the
// index at which others were resolved, their checks would have had the same results as before. While the ACLs do not change, a
// node therefore checks one token per tokenTime, and not each. A revocation still takes effect within tokenTime, because every
// check that starts after it sees another index.

// sharedTime is how long a token may go without a check of its own. It bounds the harm if another cluster, which has taken the
// servers' place unnoticed, happens to have the same index.
const sharedTime = time.Minute

// An aclState is the ACL objects of the cluster at one index. It is guarded by tokenCache.mu. An index that returns after another
// one is a new aclState.
type aclState struct {
	index uint64
	until time.Time // tokenTime after the last request that has found it was sent
}

// confirmStateLocked records the answer to a check, and returns its state. That is nil unless the answer is current.
func (a *tokenCache) confirmStateLocked(got *answer) *aclState {
	if got.stale || got.index == 0 {
		return nil
	}
	if a.mu.latest == nil || a.mu.latest.index != got.index {
		a.mu.latest = &aclState{index: got.index}
	}
	if until := got.sent.Add(tokenTime); until.After(a.mu.latest.until) {
		a.mu.latest.until = until
	}
	return a.mu.latest
}

// dependsOnStateAlone reports whether a token stays valid while the ACL index is the same. That is false for the tokens in a
// server's files, whose accessors are labels, and for those that expire by a server's clock.
func dependsOnStateAlone(id *acl.Identity) bool {
	return uuids.Valid(id.Accessor) && id.Expires.IsZero()
}

// freshLocked reports whether a cached token may be used without a check.
func (a *tokenCache) freshLocked(r resolved, now time.Time) bool {
	if now.Before(r.until) {
		return !r.id.Expired(now)
	}
	return r.state != nil && r.state == a.mu.latest && now.Before(r.state.until) && now.Before(r.sharedUntil)
}
