// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/divergence"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// checkpointRetry is the interval between requests for a checkpoint.
const checkpointRetry = time.Second

// requestCheckpoints asks the leader for checkpoints until this server has verified a range of its newly converted log. The
// regular interval may be long, and no other log is converted until then.
func (m *Manager) requestCheckpoints(ctx context.Context) {
	tick := time.NewTicker(checkpointRetry)
	defer tick.Stop()
	for !m.r.Checkpoints().Verified() {
		if v := m.r.LeaderInfo(); v.Self {
			m.r.Checkpoints().Request()
		} else if v.Addr != "" {
			h := m.hello()
			h.Check = true
			bound, cancel := context.WithTimeout(ctx, peernet.HandshakeTimeout)
			if _, err := m.ask(bound, peernet.NodeOf(v.ID), v.Addr, h); err != nil {
				m.log.Debug("could not request a checkpoint from the leader", "leader", v.ID, "error", err)
			}
			cancel()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// RequestBarrier asks the leader to append an entry that changes nothing.
func (m *Manager) RequestBarrier(ctx context.Context) error {
	v := m.r.LeaderInfo()
	switch {
	case v.Self:
		return m.r.WaitFor(ctx, func() raft.Future { return m.r.Raft().Load().Barrier(peernet.HandshakeTimeout) })
	case v.Addr == "":
		return contract.ErrNoLeader
	}
	h := m.hello()
	h.Barrier = true
	_, err := m.ask(ctx, peernet.NodeOf(v.ID), v.Addr, h)
	return err
}

// LeaderLevel implements replica.Peers.
func (m *Manager) LeaderLevel(ctx context.Context, leader peernet.Peer) (uint64, error) {
	w, err := m.greet(ctx, peernet.NodeOf(leader.ID), leader.Addr)
	if err != nil || !w.Leads {
		return 0, contract.ErrNotLeader
	}
	return w.ActiveLevel, nil
}

// LeaderACLPolicy asks another server that leads for its default policy, which is empty if ACLs are disabled.
// ok is false if no such server responded.
func (m *Manager) LeaderACLPolicy(ctx context.Context) (policy string, ok bool) {
	v := m.r.LeaderInfo()
	if v.Self || v.Addr == "" {
		return "", false
	}
	w, err := m.greet(ctx, peernet.NodeOf(v.ID), v.Addr)
	return w.ACL, err == nil && w.Leads
}

// exchangeHashes is a statehash.ExchangeFunc.
func (m *Manager) exchangeHashes(ctx context.Context, s raft.Server, own *divergence.Report) (*divergence.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, peernet.HandshakeTimeout)
	defer cancel()
	id, request := string(s.ID), m.hello()
	request.Hash = own
	response, err := m.ask(ctx, peernet.NodeOf(id), string(s.Address), request)
	return response.Hash, err
}
