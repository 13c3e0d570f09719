// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
)

// TransferLeader transfers leadership to the server with an ID, or to the most recent voter if id is empty.
func (r *Replica) TransferLeader(ctx context.Context, id string) error {
	if !r.view.Load().Ready {
		return fmt.Errorf("%w: this node does not lead the partition %q", contract.ErrRefused, r.name)
	}
	var others []raft.ServerID // all servers except the requested one
	if id != "" {
		servers := r.running.Servers()
		if !slices.ContainsFunc(servers, func(s raft.Server) bool { return string(s.ID) == id && s.Suffrage == raft.Voter }) {
			return fmt.Errorf("%w: no server %q votes", contract.ErrRefused, id)
		}
		for _, s := range servers {
			if string(s.ID) != id {
				others = append(others, s.ID)
			}
		}
	}
	to, ok := r.Successor(time.Now(), others)
	if !ok {
		return fmt.Errorf("%w: no such voter answers and has all that may be committed", contract.ErrRefused)
	}
	r.log.Info("leadership goes to another server", "to", to.ID, "because", "somebody asked for it")
	r.confirmReads()
	return r.WaitFor(ctx, func() raft.Future { return r.raft.LeadershipTransferToServer(to.ID, to.Address) })
}
