// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Backend is the handlers' interface to a node. It must be safe for concurrent use. Every method except Apply and Read
// returns from memory and never blocks on a disk.
type Backend interface {
	// Apply replicates one command and returns once the command is durable on a quorum and applied on the leader. The
	// backend assigns the command's ID and retries it across elections within its retry window.
	Apply(ctx context.Context, partition string, cmd kv.Command) (kv.Result, error)
	// Read executes a query with the given consistency mode.
	Read(ctx context.Context, partition string, q kv.Query, c Consistency) (kv.Answer, Meta, error)
	// LeaderAddress returns the leader's server RPC address as host:port, or "" if no leader is known.
	LeaderAddress(partition string) (string, error)
	// RaftConfiguration returns the committed configuration that this node knows.
	RaftConfiguration(partition string) (api.RaftConfiguration, error)
	// Settings returns the cluster settings that this node has applied.
	Settings() api.Settings
	// Stores returns the response of /_status/stores.
	Stores() api.NodeStores
}

// Remover is a Backend that can remove servers from the cluster.
type Remover interface {
	// RemoveServer removes a server, by ID, from a partition. The leader performs the removal, and returns ErrRefused
	// unless the remaining servers form a majority. An unknown ID is not an error.
	RemoveServer(ctx context.Context, partition, id string) error
}

// Transferrer is a Backend that can hand leadership to another server.
type Transferrer interface {
	// TransferLeader transfers the leadership of a partition to the server with the given ID, or to the most up-to-date
	// server if id is empty. It returns ErrRefused unless the target is a responsive voter that has all acknowledged
	// writes.
	TransferLeader(ctx context.Context, partition, id string) error
}

// Sessioner is a Backend that expires sessions that are not renewed.
type Sessioner interface {
	// RenewSession resets a session's TTL. It returns ErrNoSession if the session does not exist.
	RenewSession(ctx context.Context, partition, id string) (kv.Session, error)
}

// Waiter is a Backend that supports blocking queries.
type Waiter interface {
	// Changed blocks until the result of q may have an index greater than after. It returns the index up to which the
	// backend has checked; a caller that finds no change resumes waiting from that index. The error is ctx.Err(), or
	// context.Canceled if the node stops.
	Changed(ctx context.Context, partition string, q kv.Query, after uint64) (seen uint64, err error)
}

// Leveler is a Backend whose partitions have a format level. A format that older versions cannot read is written only
// once all servers support it.
type Leveler interface {
	// Level returns the partition's level and the highest level that each server supports.
	Level(ctx context.Context, partition string) (api.Level, error)
	// RaiseLevel raises a partition to the highest level that all its servers support. It returns ErrRefused if a
	// server does not respond.
	RaiseLevel(ctx context.Context, partition string) error
}

// Lister is a Backend that returns lists in pieces, so that a long list is never held in memory. Other backends return
// whole lists from Read.
type Lister interface {
	// List executes a kv.QueryList or kv.QueryKeys query. It calls piece for each part of the result in order, at least
	// once, and returns after the last call. All parts come from one state and carry the Index and Found of the whole
	// result. An error from piece stops the list and is returned unchanged. Any other error after the first part is
	// ErrCutOff.
	List(ctx context.Context, partition string, q kv.Query, c Consistency, piece func(kv.Answer, Meta) error) error
}
