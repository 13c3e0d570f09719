// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package feature is the interface between a replica and the features that are built on it: sessions, the catalog, ACLs
// and backups. A feature calls Replica, and the replica calls the feature's Hooks. Features never see raft.
//
// To add one, write a package that takes a Replica and returns Hooks, and connect it in engine/node/partition.go. Only log
// entries may change the state: a feature that needs a new command adds it to package kv.
package feature

import (
	"context"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A Replica is this server's copy of one partition. It is safe for concurrent use.
type Replica interface {
	// State returns the local state machine, however outdated it is. Callers must only read it.
	State() *kv.StateMachine
	// Status returns the replica's current condition. It does not block.
	Status() Status
	// Readable returns nil if State may be served as a stale read, and otherwise contract.ErrNotReady. It may wait briefly.
	Readable(ctx context.Context) error
	// Await waits until met returns true, at most for the retry window.
	Await(ctx context.Context, met func() bool) error

	// Apply sends a command to the leader and returns its result. It retries across elections, and the command is
	// applied at most once.
	Apply(ctx context.Context, cmd kv.Command) (kv.Result, error)
	// Catalog returns the tables other than the keys, once the local state is as recent as the consistency mode requires.
	Catalog(ctx context.Context, c contract.Consistency) (kv.Catalog, contract.Meta, error)
	// Snapshot is like Catalog, for the whole state.
	Snapshot(ctx context.Context, c contract.Consistency) (Snapshot, error)
	// AtLeader executes a call on the leader. It retries across elections, so the call must be idempotent.
	AtLeader(ctx context.Context, call Call) error
}

// A Leader is the replica during one term of leadership, after it has applied the entries of all earlier terms.
type Leader interface {
	Term() uint64
	// Confirm returns nil if no other server had been elected at the time of the call, and otherwise contract.ErrNotLeader
	// or ctx's error. Like a default read, it relies on the leader's lease. If round trips are too long for the lease, it
	// contacts a majority instead.
	Confirm(ctx context.Context) error
	// LastContact returns when the server on a node last acknowledged this leader: now for the leader itself, and zero
	// if it never has. isServer is false for a node that is not in the raft configuration.
	LastContact(node string) (at time.Time, isServer bool)
	// Propose appends the commands as one log entry and waits until it is applied. Unlike Apply it bypasses Hooks.Admit
	// and is never forwarded, so a decision of this term does not reach another leader.
	Propose(ctx context.Context, cmds ...kv.Command) error
}

// Hooks are the points at which a replica calls a feature. All are optional.
type Hooks struct {
	// Run runs on every server from the start of raft. It must return when ctx is done.
	Run func(ctx context.Context)
	// Lead runs once in each term that this server leads. It must return when ctx is done.
	Lead func(ctx context.Context, l Leader)
	// Routes handle Calls from other servers while this one leads, by http.ServeMux pattern.
	Routes map[string]Route

	// Admit may refuse an encoded command of a client on the leader. It must not block.
	Admit func(cmd []byte) error
	// AdmitRead may refuse a query that the leader serves. It must not block.
	AdmitRead func(q kv.Query) error
	// Applied is called on every server after each log entry with commands. It must not block.
	Applied func()
	// Changed receives kv.StateMachine.Commands of an applied entry that has any, before Noticed. It must not block or retain them.
	Changed func(Entry, []kv.Run)
	// Noticed receives the notices of an applied entry that has any, also when the log is replayed. It must not block.
	Noticed func(Entry, []kv.Notice)
	// Restored is called after a raft snapshot has replaced the state.
	Restored func()
}

// An Entry identifies a log entry. Apart from Replayed, it is the same on all servers.
type Entry struct {
	Term, Index uint64
	// At is when the leader appended it, by its own clock.
	At time.Time
	// Replayed means that this server's log had it before the server started.
	Replayed bool
}

// A Call is an operation that only the leader can execute.
type Call struct {
	// Local executes it if this server leads.
	Local func(Leader) error
	// Otherwise Method and Path select one of the leader's Hooks.Routes, and its response is decoded into Response.
	Method, Path string
	Response     any
}

// A Route returns a value to be encoded as JSON. The errors contract.ErrNotLeader and contract.ErrNoSession keep their
// identity on the way to the caller.
type Route func(Leader, *http.Request) (any, error)

// Status is the condition of a replica at one moment.
type Status struct {
	// Err is not nil if the replica has failed or is quarantined. It wraps contract.ErrNotReady.
	Err error
	// Leader is nil unless this server leads. Changed is closed when that may have changed.
	Leader  Leader
	Changed <-chan struct{}
	// CaughtUp is true once all entries committed before this process started have been applied.
	CaughtUp bool
	// StartedEmpty means that the server had no log when this process started.
	StartedEmpty bool
	// Pending is what the log entries after the last raft snapshot may change. It matters until CaughtUp.
	Pending kv.Effect
}

// A Snapshot is a state to be archived.
type Snapshot struct {
	State *kv.StateMachine
	Term  uint64
	// KnownLeader and LastContact are as in contract.Meta.
	KnownLeader bool
	LastContact time.Duration
	// Without a leader, Unapplied counts the log entries that State lacks, and Replayed those that it includes
	// although they may not be committed.
	Unapplied, Replayed uint64
}
