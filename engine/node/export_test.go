// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"time"

	"github.com/hashicorp/raft"
)

// Raft is a partition's raft, for tests that do what nobody else may.
func (n *Node) Raft(partition string) *raft.Raft {
	p, _ := n.partition(partition)
	return p.Raft().Load()
}

// Stalled is for how long no disk has taken what was handed to a partition's log.
func (n *Node) Stalled(partition string) time.Duration {
	p, _ := n.partition(partition)
	return p.Log().Stalled()
}
