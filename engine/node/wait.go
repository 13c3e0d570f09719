// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

var _ httpapi.Waiter = (*Node)(nil)

// Changed implements httpapi.Waiter. Clients wait at the node that they asked, for its own state machine: a change
// gets there with the log. So an election does not disturb them. See AfterLeaderLoss for longer outages.
func (n *Node) Changed(ctx context.Context, partition string, q kv.Query, after uint64) (uint64, error) {
	p, err := n.partition(partition)
	if err != nil {
		return after, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.farewell.until, cancel)() // it costs no goroutine
	defer context.AfterFunc(p.fresh.outOfService, cancel)()
	if q.Kind.Op() == kv.OpCatalog && contract.CheckLevel(p.machine, kv.OpCatalog) != nil {
		return p.registrar.changedBefore(ctx, q, after)
	}
	return p.machine.Wait(ctx, q, after)
}

// Waiting is how many clients wait for a change at this node.
func (n *Node) Waiting() int {
	all := 0
	for _, p := range n.partitions {
		all += p.machine.Waiting()
	}
	return all
}
