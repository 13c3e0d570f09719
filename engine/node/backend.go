// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/replica"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/history"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Node implements wiring.Server, mostly by delegating to a partition.
var _ wiring.Server = (*Node)(nil)

// Apply implements wiring.Server. It returns once the leader has applied the command. Across an election it waits and
// resends the command with the same ID, so that it is applied once.
//
// Errors: ErrNoLeader if no leader received it within the retry window, ErrOutcomeUnknown if one did and never responded,
// contract.ErrBusy, contract.ErrStopping, kv.ErrInvalid, or ctx's error, after which the command may still be applied.
func (n *Node) Apply(ctx context.Context, partition string, cmd kv.Command) (kv.Result, error) {
	p, err := n.partition(partition)
	if err != nil {
		return kv.Result{}, err
	}
	var id kv.ID
	if cmd.Op != kv.OpStage { // the request's number belongs to the commit
		id, _ = request.WriteNumber(ctx)
	}
	cmd = cmd.With(n.partitions[0].State().Settings(), p.State().Level())
	res, err := p.Write(ctx, cmd, replica.Relayed{ID: id, Retried: relay.Retried(ctx)})
	if res.OK && history.Concerns(cmd.Settings) {
		for _, each := range n.partitions {
			each.history.Await(ctx)
		}
	}
	return res, err
}

// Read implements wiring.Server. Use List to read a long list in pages.
func (n *Node) Read(ctx context.Context, partition string, q kv.Query, c contract.Consistency) (kv.Answer, contract.Meta, error) {
	p, err := n.partition(partition)
	if err != nil {
		return kv.Answer{}, contract.Meta{}, err
	}
	return p.Read(ctx, q, c)
}

// List implements wiring.Server.
func (n *Node) List(ctx context.Context, partition string, q kv.Query, c contract.Consistency, page func(kv.Answer, contract.Meta) error) error {
	p, err := n.partition(partition)
	if err != nil {
		return err
	}
	return p.List(ctx, q, c, page)
}

// Keyspace implements wiring.Server.
func (n *Node) Keyspace(ctx context.Context, partition, prefix string, c contract.Consistency, maxLag time.Duration) (kv.Keyspace, contract.Meta, error) {
	p, err := n.partition(partition)
	if err != nil {
		return kv.Keyspace{}, contract.Meta{}, err
	}
	return p.Keyspace(ctx, prefix, c, maxLag)
}

// Lineage implements wiring.Server.
func (n *Node) Lineage(partition string) string {
	p, err := n.partition(partition)
	if err != nil {
		return ""
	}
	return p.members.Lineage().String()
}

// Catalog implements wiring.Server.
func (n *Node) Catalog(ctx context.Context, partition string, c contract.Consistency) (kv.Catalog, contract.Meta, error) {
	p, err := n.partition(partition)
	if err != nil {
		return kv.Catalog{}, contract.Meta{}, err
	}
	return p.Catalog(ctx, c)
}

// Changed implements wiring.Server. Clients wait for the state machine of the node that they contacted, so an election
// does not interrupt them. See AfterLeaderLoss for longer outages.
func (n *Node) Changed(ctx context.Context, partition string, q kv.Query, after uint64) (uint64, error) {
	p, err := n.partition(partition)
	if err != nil {
		return after, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.front.Draining(), cancel)()
	defer p.AfterOutOfService(cancel)()
	return p.State().Wait(ctx, q, after)
}

// RenewSession implements wiring.Server.
func (n *Node) RenewSession(ctx context.Context, partition, id string) (kv.Session, error) {
	p, err := n.partition(partition)
	if err != nil {
		return kv.Session{}, err
	}
	return p.sessions.Renew(ctx, id)
}

// Members implements wiring.Server.
func (n *Node) Members(ctx context.Context, partition string, c contract.Consistency) (contract.Members, contract.Meta, error) {
	p, err := n.partition(partition)
	if err != nil {
		return contract.Members{}, contract.Meta{}, err
	}
	return p.members.Members(ctx, c)
}

// MembersChanged implements wiring.Server.
func (n *Node) MembersChanged(ctx context.Context, partition string, after uint64) (uint64, error) {
	p, err := n.partition(partition)
	if err != nil {
		return after, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.front.Draining(), cancel)()
	return p.members.MembersChanged(ctx, after)
}

// LeaderAddress implements wiring.Server.
func (n *Node) LeaderAddress(partition string) (string, error) {
	p, err := n.partition(partition)
	if err != nil {
		return "", err
	}
	return p.LeaderInfo().Addr, nil
}

// RaftConfiguration implements wiring.Server.
func (n *Node) RaftConfiguration(partition string) (api.RaftConfiguration, error) {
	p, err := n.partition(partition)
	if err != nil {
		return api.RaftConfiguration{}, err
	}
	return p.Configuration()
}

// RemoveServer implements wiring.Server.
func (n *Node) RemoveServer(ctx context.Context, partition, id string) error {
	p, err := n.partition(partition)
	if err != nil {
		return err
	}
	return p.Operate(ctx, p.remove, id)
}

// TransferLeader implements wiring.Server.
func (n *Node) TransferLeader(ctx context.Context, partition, id string) error {
	p, err := n.partition(partition)
	if err != nil {
		return err
	}
	before := p.LeaderInfo()
	if err := p.Operate(ctx, p.transfer, id); err != nil {
		return err
	}
	p.AwaitSuccessor(ctx, before)
	return nil
}

// Level implements wiring.Server.
func (n *Node) Level(ctx context.Context, partition string) (api.Level, error) {
	p, err := n.partition(partition)
	if err != nil {
		return api.Level{}, err
	}
	return p.members.Level(ctx)
}

// RaiseLevel implements wiring.Server.
func (n *Node) RaiseLevel(ctx context.Context, partition string) error {
	p, err := n.partition(partition)
	if err != nil {
		return err
	}
	return p.members.RaiseLevel(ctx)
}

// AfterLeaderLoss implements wiring.Server.
func (n *Node) AfterLeaderLoss(partition string, f func()) (stop func() bool) {
	p, err := n.partition(partition)
	if err != nil {
		return func() bool { return true }
	}
	return p.AfterLeaderLoss(f)
}

// Readable implements wiring.Server.
func (n *Node) Readable(ctx context.Context) error { return n.partitions[0].Readable(ctx) }
