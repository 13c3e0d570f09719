// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
)

// others are the servers beside this one that the cluster is to have, by its newest list. They are whom a server
// asks; who votes is in raft's configuration alone.
type others struct{ list atomic.Pointer[[]Server] }

func (o *others) set(servers []contract.Server) { o.list.Store(&servers) }

func (o *others) all() []contract.Server {
	if l := o.list.Load(); l != nil {
		return *l
	}
	return nil
}

// SetServers gives a running node the newest list of servers: those that are new may call it, and it asks them.
// Who votes is the leader's to change: a server that is to have a vote, or to lose it, asks. This node keeps its own
// address until it starts again.
func (n *Node) SetServers(servers []contract.Server) error {
	self := slices.IndexFunc(servers, func(s contract.Server) bool { return s.Name == n.cfg.Node })
	if self < 0 {
		return fmt.Errorf("%w: node %q is not among the servers %v", ErrConfig, n.cfg.Node, servers)
	}
	n.mux.SetServers(servers)
	rest := slices.DeleteFunc(slices.Clone(servers), func(s contract.Server) bool { return s.Name == n.cfg.Node })
	for _, p := range n.partitions {
		p.others.set(rest)
		p.votes.Store(servers[self].Voter)
	}
	return nil
}
