// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/quorum"
)

var _ httpapi.Remover = (*Node)(nil)

// RemoveServer implements httpapi.Remover. An engine of the server that still runs ends when it hears of it.
func (n *Node) RemoveServer(ctx context.Context, partition, id string) error {
	p, err := n.partition(partition)
	if err != nil {
		return err
	}
	v := p.view.Load()
	if p.running.Load() == nil || !v.self || !v.ready {
		return fmt.Errorf("%w: this node does not lead the partition %q", contract.ErrRefused, p.name)
	}
	return p.members.remove(ctx, v, id)
}

// remove takes a server out of the configuration, unless the others could not do without it.
func (m *members) remove(ctx context.Context, leads *leaderView, id string) error {
	if err := m.changing.Acquire(ctx, 1); err != nil { // one change at a time, with what the leader does by itself
		return err
	}
	defer m.changing.Release(1)
	if why := quorum.MayRemove(m.view(leads, time.Now()), id, m.rules); why != "" {
		return fmt.Errorf("%w: %s", contract.ErrRefused, why)
	}
	p := m.p
	if err := p.awaitRaft(ctx, func() raft.Future { return p.raft.RemoveServer(raft.ServerID(id), 0, changeTime) }); err != nil {
		return err
	}
	p.trans.RefreshVoters() // before anything else changes
	m.mu.Lock()
	delete(m.mu.asking, id) // what it asked for when it had a place
	m.mu.Unlock()
	p.log.Info("the configuration changed", "change", describe(quorum.Change{Kind: quorum.Remove, Server: quorum.Server{ID: id}}))
	return nil
}
