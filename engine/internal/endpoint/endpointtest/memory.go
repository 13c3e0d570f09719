// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package endpointtest provides a server without raft, for tests of HTTP clients and handlers. It applies commands to a real
// state machine under a lock.
package endpointtest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/agenthttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Memory implements wiring.Server. Its fields may be set before use. The zero value has no partition.
type Memory struct {
	// Absent refuses what needs a log or a disk: archives, levels and the steps of a setup.
	wiring.Absent

	// Err, if not nil, is returned by Apply and Read.
	Err error
	// Leader is the address of the leader.
	Leader string
	// LastContact is the age that stale reads report.
	LastContact time.Duration
	// Raft and Node are returned by RaftConfiguration and Stores.
	Raft api.RaftConfiguration
	Node api.NodeStores
	// Servers is returned by Members.
	Servers contract.Members

	mu         sync.Mutex
	partitions map[string]*kv.StateMachine
}

// NewMemory returns a backend with the partition "default" and the named partitions.
func NewMemory(partitions ...string) *Memory {
	m := &Memory{Leader: "127.0.0.1:8300", partitions: map[string]*kv.StateMachine{"default": kv.New()}}
	for _, p := range partitions {
		m.partitions[p] = kv.New()
	}
	return m
}

func (m *Memory) partition(name string) (*kv.StateMachine, error) {
	sm := m.partitions[name]
	if sm == nil {
		return nil, fmt.Errorf("partition %q: %w", name, contract.ErrNoPartition)
	}
	return sm, nil
}

// Apply applies the command as a batch of one.
func (m *Memory) Apply(ctx context.Context, partition string, cmd kv.Command) (kv.Result, error) {
	if m.Err != nil {
		return kv.Result{}, m.Err
	}
	if err := ctx.Err(); err != nil {
		return kv.Result{}, err
	}
	sm, err := m.partition(partition)
	if err != nil {
		return kv.Result{}, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	res, err := sm.Apply(kv.AppendBatch(nil, cmd))
	if err != nil {
		return kv.Result{}, err
	}
	return res[0], nil
}

// Read reads from memory, regardless of the consistency mode.
func (m *Memory) Read(_ context.Context, partition string, q kv.Query, c contract.Consistency) (kv.Answer, contract.Meta, error) {
	if m.Err != nil {
		return kv.Answer{}, contract.Meta{}, m.Err
	}
	sm, err := m.partition(partition)
	if err != nil {
		return kv.Answer{}, contract.Meta{}, err
	}
	meta := contract.Meta{Index: sm.Index(), KnownLeader: m.Leader != ""}
	if c == contract.Stale {
		meta.LastContact = m.LastContact
	}
	return sm.Read(q), meta, nil
}

// Changed waits for the state machine.
func (m *Memory) Changed(ctx context.Context, partition string, q kv.Query, after uint64) (uint64, error) {
	sm, err := m.partition(partition)
	if err != nil {
		return after, err
	}
	return sm.Wait(ctx, q, after)
}

// Waiting returns the number of blocking queries on the partition "default".
func (m *Memory) Waiting() int { return m.partitions["default"].Waiting() }

// RenewSession returns the session. Sessions of this backend never expire.
func (m *Memory) RenewSession(_ context.Context, partition, id string) (kv.Session, error) {
	sm, err := m.partition(partition)
	if err != nil {
		return kv.Session{}, err
	}
	s, ok := sm.Session(id)
	if !ok {
		return kv.Session{}, contract.ErrNoSession
	}
	return s, nil
}

// List reads from memory, in pieces of a few keys.
func (m *Memory) List(ctx context.Context, partition string, q kv.Query, c contract.Consistency, piece func(kv.Answer, contract.Meta) error) error {
	_, meta, err := m.Read(ctx, partition, kv.Query{Kind: kv.QueryGet}, c)
	if err != nil {
		return err
	}
	s := m.partitions[partition].Scan(q)
	defer s.Close()
	for more := true; more; {
		var a kv.Answer
		if a, more, err = s.Next(200); err != nil {
			return fmt.Errorf("%w: %w", contract.ErrCutOff, err)
		}
		if err := piece(a, meta); err != nil {
			return err
		}
	}
	return nil
}

// Keyspace returns the keys in memory, regardless of the consistency mode.
func (m *Memory) Keyspace(ctx context.Context, partition, _ string, c contract.Consistency, _ time.Duration) (kv.Keyspace, contract.Meta, error) {
	_, meta, err := m.Read(ctx, partition, kv.Query{Kind: kv.QueryGet}, c)
	if err != nil {
		return kv.Keyspace{}, meta, err
	}
	return m.partitions[partition].Keyspace(), meta, nil
}

// Lineage is constant, because this backend never loses a write.
func (m *Memory) Lineage(string) string { return "" }

// Catalog returns the catalog, after registering Servers in it.
func (m *Memory) Catalog(_ context.Context, partition string, c contract.Consistency) (kv.Catalog, contract.Meta, error) {
	sm, err := m.partition(partition)
	meta := contract.Meta{KnownLeader: m.Leader != ""}
	if c == contract.Stale {
		meta.LastContact = m.LastContact
	} else if err == nil && m.Leader == "" {
		err = contract.ErrNoLeader
	}
	if err != nil {
		return kv.Catalog{}, meta, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range m.Servers.Servers {
		reg := m.Servers.Servers[i].Registration("dc1")
		cmd, err := kv.Register(&reg)
		if err == nil && sm.Changes(&cmd) {
			_, err = sm.Apply(kv.AppendBatch(nil, cmd))
		}
		if err != nil {
			return kv.Catalog{}, meta, err
		}
	}
	return sm.Catalog(), meta, nil
}

// Members returns Servers. Without a leader, only stale reads succeed.
func (m *Memory) Members(_ context.Context, partition string, c contract.Consistency) (contract.Members, contract.Meta, error) {
	meta := contract.Meta{KnownLeader: m.Leader != ""}
	_, err := m.partition(partition)
	if c == contract.Stale {
		meta.LastContact = m.LastContact
	} else if err == nil && m.Leader == "" {
		err = contract.ErrNoLeader
	}
	return m.Servers, meta, err
}

// MembersChanged blocks until ctx is done, because the members never change.
func (m *Memory) MembersChanged(ctx context.Context, _ string, _ uint64) (uint64, error) {
	<-ctx.Done()
	return m.Servers.Index, ctx.Err()
}

// RemoveServer removes a server from m.Raft.
func (m *Memory) RemoveServer(_ context.Context, partition, id string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, err := m.partition(partition)
	m.Raft.Servers = slices.DeleteFunc(slices.Clone(m.Raft.Servers), func(s api.RaftServer) bool { return s.ID == id })
	return err
}

// TransferLeader marks a server in m.Raft as the leader.
func (m *Memory) TransferLeader(_ context.Context, partition, id string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, err := m.partition(partition); err != nil {
		return err
	}
	if !slices.ContainsFunc(m.Raft.Servers, func(s api.RaftServer) bool { return s.ID == id }) {
		return fmt.Errorf("%w: no voter is named %q", contract.ErrRefused, id)
	}
	servers := slices.Clone(m.Raft.Servers)
	for i := range servers {
		servers[i].Leader = servers[i].ID == id
	}
	m.Raft.Servers = servers
	return nil
}

// LeaderAddress returns m.Leader.
func (m *Memory) LeaderAddress(partition string) (string, error) {
	_, err := m.partition(partition)
	return m.Leader, err
}

// RaftConfiguration returns m.Raft.
func (m *Memory) RaftConfiguration(partition string) (api.RaftConfiguration, error) {
	_, err := m.partition(partition)
	return m.Raft, err
}

// Settings returns the settings of the partition "default".
func (m *Memory) Settings() api.Settings {
	s := m.partitions["default"].Settings()
	return contract.SettingsOf(s, kv.DefaultSettings(false))
}

// Stores returns m.Node.
func (m *Memory) Stores() api.NodeStores { return m.Node }

// Gossip returns nil, because this server does not gossip.
func (m *Memory) Gossip() *gossip.Pool { return nil }

// Host describes no machine.
func (m *Memory) Host() agenthttp.Host { return agenthttp.Host{} }

// Leave has no role to give up.
func (m *Memory) Leave(context.Context) error { return nil }

// Ready reports that the server is ready.
func (m *Memory) Ready() error { return nil }

// Setup reports a cluster that is open to clients.
func (m *Memory) Setup(context.Context) (api.Setup, error) { return api.Setup{}, nil }
