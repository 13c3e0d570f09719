// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
)

var _ httpapi.Transferrer = (*Node)(nil)

// TransferLeader implements httpapi.Transferrer.
func (n *Node) TransferLeader(ctx context.Context, partition, id string) error {
	p, err := n.partition(partition)
	if err != nil {
		return err
	}
	v := p.view.Load()
	if p.running.Load() == nil || !v.self || !v.ready {
		return fmt.Errorf("%w: this node does not lead the partition %q", contract.ErrRefused, p.name)
	}
	var others []raft.ServerID // than the one that is meant
	if id != "" {
		servers := p.running.Servers()
		if !slices.ContainsFunc(servers, func(s raft.Server) bool { return string(s.ID) == id && s.Suffrage == raft.Voter }) {
			return fmt.Errorf("%w: no server %q votes", contract.ErrRefused, id)
		}
		for _, s := range servers {
			if string(s.ID) != id {
				others = append(others, s.ID)
			}
		}
	}
	to, ok := p.successor(time.Now(), others)
	if !ok {
		return fmt.Errorf("%w: no such voter answers and has all that may be committed", contract.ErrRefused)
	}
	p.log.Info("leadership goes to another server", "to", to.ID, "because", "somebody asked for it")
	p.confirmReads()
	return p.awaitRaft(ctx, func() raft.Future { return p.raft.LeadershipTransferToServer(to.ID, to.Address) })
}
