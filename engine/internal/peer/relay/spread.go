// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"bytes"
	"context"
	"crypto/sha256"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// A node periodically tries to return to a server that it prefers. The interval is random within these bounds, so that
// nodes return to a restarted server gradually.
const (
	minRebalanceInterval = 30 * time.Second
	maxRebalanceInterval = returnWithin - downTTL // an attempt within downTTL of the recovery may still find the server down
)

// returnWithin is the time after a server's recovery by which all its nodes have returned, not counting probes that time out.
const returnWithin = 2 * time.Minute

// ranked returns the servers in a node's order of preference, by rendezvous hashing. Every server is first for an equal
// share of the nodes, and the nodes of a failed server divide evenly among the others. Adding or removing a server does not
// change the order of the rest.
func ranked(node string, servers []string) []string {
	score := func(server string) []byte {
		sum := sha256.Sum256([]byte(node + "\x00" + server))
		return sum[:]
	}
	return slices.SortedFunc(slices.Values(servers), func(a, b string) int { return bytes.Compare(score(a), score(b)) })
}

// rebalance periodically directs new requests to the most preferred server that is ready, until ctx is canceled. The
// applications' requests in flight stay where they are.
func (r *Relay) rebalance(ctx context.Context) {
	for retry.Sleep(ctx, minRebalanceInterval+rand.N(maxRebalanceInterval-minRebalanceInterval)) {
		for _, server := range r.Servers() {
			if r.tryToUse(ctx, server) {
				break
			}
		}
	}
}

// tryToUse makes a server the current one if it is ready. It leaves one that has just failed to the dialer.
func (r *Relay) tryToUse(ctx context.Context, server string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.linkLocked(server)
	r.exploreLocked(l)
	for l.dialing != nil && ctx.Err() == nil {
		changed := r.changedLocked()
		r.mu.Unlock()
		retry.SleepOrWake(ctx, connectTimeout, changed)
		r.mu.Lock()
	}
	if l.preference() != ready {
		return false
	}
	r.useLocked(server)
	return true
}

// hasLeft reports whether new requests go to a ready server other than this one.
func (r *Relay) hasLeft(server string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	current := r.mu.links[r.mu.current]
	return current != nil && current.server != server && current.preference() == ready
}
