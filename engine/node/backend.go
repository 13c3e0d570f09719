// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"cmp"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
)

// LeaderAddress implements httpapi.Backend.
func (n *Node) LeaderAddress(partition string) (string, error) {
	p, err := n.partition(partition)
	if err != nil {
		return "", err
	}
	return p.view.Load().addr, nil
}

// RaftConfiguration implements httpapi.Backend.
func (n *Node) RaftConfiguration(partition string) (api.RaftConfiguration, error) {
	p, err := n.partition(partition)
	if err != nil {
		return api.RaftConfiguration{}, err
	}
	if p.running.Load() == nil {
		return api.RaftConfiguration{}, nil // it has none yet
	}
	f := p.raft.GetConfiguration() // from memory
	if err := f.Error(); err != nil {
		return api.RaftConfiguration{}, err
	}
	c := api.RaftConfiguration{Index: f.Index()}
	view := p.view.Load()
	for _, s := range f.Configuration().Servers {
		out := api.RaftServer{
			ID: string(s.ID), Node: peernet.NodeOf(string(s.ID)), Address: cmp.Or(p.net.Address(string(s.ID)), string(s.Address)),
			Leader: string(s.ID) == view.id, Voter: s.Suffrage == raft.Voter, ProtocolVersion: "3",
		}
		switch {
		case string(s.ID) == p.self.Name:
			out.Address = p.self.Address
			out.LastIndex = p.raft.LastIndex()
		case view.self: // a follower does not know how far the others are
			out.LastIndex = p.trans.Ack(s.ID).Last
		}
		c.Servers = append(c.Servers, out)
	}
	return c, nil
}

// PeerContact implements console.Source.
func (n *Node) PeerContact(partition, server string) time.Time {
	p, err := n.partition(partition)
	if err != nil || !p.view.Load().self {
		return time.Time{}
	}
	return p.trans.Ack(raft.ServerID(server)).Sent
}

// Settings implements httpapi.Backend.
func (n *Node) Settings() api.Settings {
	return httpapi.SettingsOf(n.partitions["default"].machine.Settings(), n.set.DefaultSettings())
}

// Stores implements httpapi.Backend. It takes no lock that is held during I/O.
func (n *Node) Stores() api.NodeStores {
	out := api.NodeStores{
		Node: n.cfg.Node, NodeID: n.cfg.NodeID, Cluster: n.cfg.Cluster, ClusterID: n.cfg.ClusterID,
		Version: n.cfg.Version, StartedAt: n.started, ConfigHash: n.cfg.ConfigHash,
		Problems: n.problems(time.Now()), Backup: n.backups.status(),
	}
	for _, p := range n.ordered {
		s := p.logs.Report()
		s.Partitions, s.Verification = []api.Partition{p.hashes.annotate(p.status())}, p.verification()
		out.Stores = append(out.Stores, s)
	}
	return out
}

func (p *partition) verification() *api.Verification {
	if p.running.Load() == nil {
		return nil
	}
	return p.checks.Status()
}

func (p *partition) status() api.Partition {
	view := p.view.Load()
	waits := ""
	if w := p.waiting.Load(); w != nil {
		waits = *w
	}
	if p.running.Load() == nil {
		return api.Partition{Name: p.name, State: "Waiting", Waiting: cmp.Or(waits, "it asks the others whether they have a log"), LastContactMS: -1}
	}
	if problem := p.lineage.problem.Load(); problem != nil && problem.Failing {
		waits = problem.Why
	}
	if waits == "" && !p.placed() {
		waits = "the leader has not given it its place yet"
	}
	s := api.Partition{
		Name: p.name, Waiting: waits, State: p.state(p.raft).String(), Leader: peernet.NodeOf(view.id), LeaderAddr: view.addr, Term: p.raft.CurrentTerm(),
		CommitIndex: p.raft.CommitIndex(), AppliedIndex: p.raft.AppliedIndex(), LastIndex: p.raft.LastIndex(),
		Index: p.machine.Index(), Keys: p.machine.Keys(), LastContactMS: p.lastContact().Milliseconds(),
	}
	id := p.lineage.Record().ID
	s.Lineage, s.Recoveries = id.String(), len(id.Recoveries)
	if !view.self && p.raft.LastContact().IsZero() {
		s.LastContactMS = -1
	}
	if err := p.failure.Load(); err != nil {
		s.Error = (*err).Error()
	}
	return s
}
