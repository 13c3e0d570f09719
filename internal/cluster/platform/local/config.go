// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package local

// Config configures the local platform.
type Config struct {
	// Directory holds the whole cluster. It is created if missing, and rejected if it contains other files.
	Directory string
	// Root selects loop devices (true) or plain directories (false). If it is nil, loop devices are used when this
	// process may attach and mount them.
	Root *bool
	// Network is the x in the nodes' addresses 127.0.x.y. Zero selects a network whose ports are free. An existing
	// cluster keeps its network.
	Network int
}
