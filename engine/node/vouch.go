// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"slices"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/forward"
)

// A server that passes a consistent read on to the leader vouches for it: behind the query stands in which term this
// server is, looked up after the read came, and its ID. It gives no vote in a newer term before it is in that. Nor does the
// leader, who looks at its own term when it answers. So where the two are a majority nobody else was elected before the read
// came, and the leader need not ask anybody.

// confirmedBy tells whether this node led in view's term when a server vouched for it.
func (p *partition) confirmedBy(v forward.Confirmation, view *leaderView) bool {
	if v.Term == 0 || v.Term != view.term {
		return false
	}
	p.refreshVoters()
	return p.lease.majorityWith(v.ID) && p.raft.CurrentTerm() == view.term
}

// majorityWith tells whether this node and another one are a majority of those who vote.
func (l *lease) majorityWith(id []byte) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.voters) <= 3 && string(id) != string(l.self) && slices.Contains(l.mu.voters, l.self) &&
		slices.ContainsFunc(l.mu.voters, func(v raft.ServerID) bool { return string(v) == string(id) })
}
