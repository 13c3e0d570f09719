// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package platform

import "context"

// Reserver is a Communicator that may have to wait until the connection to another machine can be closed.
type Reserver interface {
	// Reserve waits until the node may be connected, which it then stays until release is called. The caller must not wait
	// for another node in between. If ctx ends first, the node's requests report that.
	Reserve(ctx context.Context) (release func())
}

// Reserve is Reserver.Reserve for any node. A caller that queries many nodes calls it before it starts the timeout of each.
func Reserve(ctx context.Context, node Communicator) (release func()) {
	if r, ok := node.(Reserver); ok {
		return r.Reserve(ctx)
	}
	return func() {}
}

// ConnectionLimiter is a Platform that keeps only some of its machines connected.
type ConnectionLimiter interface {
	// KeepConnections raises the limit to the given number of machines, if it is lower. It reports whether the limit has
	// ever closed a connection, so that a machine which was observed may need a new login.
	KeepConnections(machines int) (closedSome bool)
}
