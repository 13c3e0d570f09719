// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"strings"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// Configuration returns the latest raft configuration that this server knows.
func (r *Replica) Configuration() (api.RaftConfiguration, error) {
	if !r.Running() {
		return api.RaftConfiguration{}, nil
	}
	f := r.raft.GetConfiguration() // from memory
	if err := f.Error(); err != nil {
		return api.RaftConfiguration{}, err
	}
	c := api.RaftConfiguration{Index: f.Index()}
	leaderInfo := r.leaderInfo.Load()
	for _, s := range r.running.Servers() {
		out := api.RaftServer{
			ID: string(s.ID), Node: peernet.NodeOf(string(s.ID)), Address: string(s.Address),
			Leader: string(s.ID) == leaderInfo.ID, Voter: s.Suffrage == raft.Voter, ProtocolVersion: "3",
		}
		switch {
		case string(s.ID) == r.id:
			out.LastIndex = r.raft.LastIndex()
		case leaderInfo.Self: // a follower does not know the progress of the others
			out.LastIndex = r.trans.Ack(s.ID).Last
		}
		c.Servers = append(c.Servers, out)
	}
	return c, nil
}

// Repaired records that a corrupt file was replaced or removed.
func (r *Replica) Repaired(path string) {
	if r.Running() {
		r.checkpoints.Repaired(path)
	}
}

// Verification returns the status of log verification, or nil if it is not running.
func (r *Replica) Verification() *api.Verification {
	if !r.Running() {
		return nil
	}
	return r.checkpoints.Status()
}

// Report returns raft's part of the partition's status. It reads memory only.
func (r *Replica) Report() api.Partition {
	if !r.Running() {
		return api.Partition{Name: r.name, State: "Waiting", LastContactMS: -1}
	}
	leaderInfo := r.leaderInfo.Load()
	s := api.Partition{
		Name: r.name, State: r.state(r.raft).String(), Leader: peernet.NodeOf(leaderInfo.ID), LeaderAddr: leaderInfo.Addr, Term: r.raft.CurrentTerm(),
		CommitIndex: r.raft.CommitIndex(), AppliedIndex: r.raft.AppliedIndex(), LastIndex: r.raft.LastIndex(),
		Index: r.machine.Index(), Keys: r.machine.Keys(), LastContactMS: r.lastContact().Milliseconds(),
	}
	if !leaderInfo.Self && r.raft.LastContact().IsZero() {
		s.LastContactMS = -1
	}
	if err := r.Ready(); err != nil {
		s.NotReady = strings.TrimPrefix(err.Error(), contract.ErrNotReady.Error()+": ")
	}
	if leaderInfo.Self {
		if err := r.cannotCommit(); err != nil {
			s.NoProgress = err.Error()
		}
	}
	if err := r.failure.Load(); err != nil {
		s.Error = (*err).Error()
	}
	return s
}

// Meta returns the metadata of a stale read.
func (r *Replica) Meta() contract.Meta {
	return contract.Meta{Index: r.machine.Index(), KnownLeader: r.leaderInfo.Load().Addr != "", LastContact: r.lastContact()}
}

// stats are the metrics of one replica.
type stats struct {
	apply     *telemetry.Series // kv.apply: ms from a client's request to its response
	commands  *telemetry.Series // kv.entry.commands: how many share a log entry
	bytes     *telemetry.Series // kv.entry.bytes
	forward   *telemetry.Series // kv.forwarded: attempts sent to another node
	retries   *telemetry.Series // kv.retries: attempts after the first
	elections *telemetry.Series // kv.elected
}

func newStats(m *telemetry.Sink, partition string) *stats {
	at := telemetry.Label{Name: "partition", Value: partition}
	return &stats{
		apply:     m.Sample("kv.apply", at),
		commands:  m.Sample("kv.entry.commands", at),
		bytes:     m.Sample("kv.entry.bytes", at),
		forward:   m.Counter("kv.forwarded", at),
		retries:   m.Counter("kv.retries", at),
		elections: m.Counter("kv.elected", at),
	}
}

func (s *stats) forwarded() { s.forward.Add(1) }
func (s *stats) retried()   { s.retries.Add(1) }
func (s *stats) elected()   { s.elections.Add(1) }

func (s *stats) entry(commands, bytes int) {
	s.commands.Add(float64(commands))
	s.bytes.Add(float64(bytes))
}
