// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import "context"

// MemberLister is a Backend that knows the servers of the cluster.
type MemberLister interface {
	// Members are the servers of a partition: as the leader sees them now or, with Stale, as this node last heard.
	Members(ctx context.Context, partition string, c Consistency) (Members, Meta, error)
	// MembersChanged returns when Members may have a greater Index than after. See Waiter.Changed.
	MembersChanged(ctx context.Context, partition string, after uint64) (seen uint64, err error)
}
