// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import "context"

// MemberLister is a Backend that knows the servers of the cluster.
type MemberLister interface {
	// Members returns the leader's current view of a partition's servers. With Stale it returns the latest view that
	// this node received.
	Members(ctx context.Context, partition string, c Consistency) (Members, Meta, error)
	// MembersChanged blocks until Members may have an Index greater than after. See Waiter.Changed.
	MembersChanged(ctx context.Context, partition string, after uint64) (seen uint64, err error)
}
