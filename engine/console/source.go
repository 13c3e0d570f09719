// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// Source provides a node's state to the console. Its methods must be safe for concurrent use, read from memory and
// never wait for a disk.
type Source interface {
	// Stores returns the response of /_status/stores.
	Stores() api.NodeStores
	// RaftConfiguration returns this node's view of a partition's raft configuration.
	RaftConfiguration(partition string) (api.RaftConfiguration, error)
	// PeerContact returns when the server last accepted a request from this node as the partition's leader. It returns
	// the zero time if that is unknown.
	PeerContact(partition, server string) time.Time
}
