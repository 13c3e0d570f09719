// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/replica"
)

// Remove removes a server from the configuration, unless the others need it for a majority. This server must lead.
// If the removed server is still running, it exits when it finds out.
func (m *Manager) Remove(ctx context.Context, id string) error {
	v := m.r.View()
	if !v.Ready {
		return fmt.Errorf("%w: this node does not lead the partition %q", contract.ErrRefused, m.r.Name())
	}
	return m.autopilot.remove(ctx, v, id)
}

// remove implements Remove.
func (a *autopilot) remove(ctx context.Context, leads *replica.View, id string) error {
	if err := a.changing.Acquire(ctx, 1); err != nil { // serializes with the automatic changes
		return err
	}
	defer a.changing.Release(1)
	if why := quorum.MayRemove(a.view(leads, time.Now()), id, a.rules); why != "" {
		return fmt.Errorf("%w: %s", contract.ErrRefused, why)
	}
	m := a.m
	if err := m.r.WaitFor(ctx, func() raft.Future { return m.r.Raft().Load().RemoveServer(raft.ServerID(id), 0, changeTimeout) }); err != nil {
		return err
	}
	m.r.Transport().RefreshVoters() // before anything else changes
	a.mu.Lock()
	delete(a.mu.requests, id) // a request from before the removal
	a.mu.Unlock()
	m.log.Info("the raft configuration changed", "change", describe(quorum.Change{Kind: quorum.Remove, Server: quorum.Server{ID: id}}))
	return nil
}
