// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftlog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/space"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// logCacheEntries returns the length of the log cache, whose largest entries must fit a sixteenth of the memory. A follower
// that lags further is served from the log.
func logCacheEntries(memory int64) int {
	const least, most = 8, 128
	if memory == 0 {
		return most
	}
	return int(min(max(memory/16/contract.MaxEntryBytes, least), most))
}

// Peers is what a replica needs to know from other servers outside of raft. Package membership implements it.
type Peers interface {
	// LeaderLevel returns the format level that a leader has applied.
	// It returns contract.ErrNotLeader if the server does not lead or cannot be reached.
	LeaderLevel(ctx context.Context, leader peernet.Peer) (uint64, error)
	// AllowFloor returns nil if the servers can continue after the level has risen to formatlevel.Floor.
	AllowFloor(ctx context.Context) error
}

// Start starts raft as the server with the given ID, and then the hooks. It may be called once.
func (r *Replica) Start(id string, peers Peers) error {
	select {
	case r.starting <- struct{}{}:
		defer func() { <-r.starting }()
	case <-r.ctx.Done():
		return contract.ErrStopping
	}
	o := &r.opts
	r.id, r.peers = id, peers
	if err := raftlog.DropIfOutdated(o.Log, r.snapshots); err != nil {
		return err
	}
	if err := raftlog.RaiseTerm(o.Log, r.snapshots); err != nil {
		return err
	}
	if int64(o.Log.Status().Bytes) > o.Log.Budget().Backlog { // an adopted backlog may be waiting for a snapshot that already exists
		if err := raftlog.DropCovered(o.Log, r.snapshots); err != nil {
			return err
		}
	}
	if err := r.loadApplied(); err != nil {
		return err
	}
	self := peernet.Peer{ID: id, Addr: o.Address}
	o.Endpoint.Remember(self)
	ahead := raftnet.NewAheadLog(o.Log.Log, raft.ServerID(id), r.running.Load)
	r.trans = raftnet.New(raftnet.Options{
		Self: self, Raft: &r.running, Stream: raftnet.NewStream(o.Endpoint, self), Dial: o.Endpoint.Dial, Log: ahead, VoteFloor: &r.floor,
		Applied:   r.applied,
		Entry:     func(index uint64, e *raft.Log) error { return r.guard.Load().LogStore.GetLog(index, e) },
		LeaseTime: o.Timing.LeaderLeaseTimeout, Stalled: r.stalled, OnLeader: r.leaderInfo.wakeWatcher, Spawn: r.Spawn, Await: r.Wait, Logger: r.log.Named("raft-net"),
		Space: r.compactor,
	})
	r.votes = raftnet.NewVotes(o.Log, r.trans)
	o.Endpoint.Handle(peernet.KindAppend, id, r.acceptAppends)
	r.checkpoints = raftlog.NewCheckpoints(r.name, o.LogStore.Verification, o.Logger, ahead, r.snapshots, o.OnCorrupt)
	r.rpc = newLeaderRPC(r)
	entries, err := r.startRaft(r.checkpoints.Wrap(ahead))
	if err != nil {
		return errors.Join(err, r.trans.Close())
	}
	r.publishSnapshotSettings()
	r.electSoleVoter()
	o.Endpoint.Handle(peernet.KindForward, id, r.acceptForward)
	o.Endpoint.Handle(peernet.KindHTTP, id, r.rpc.accept)
	r.tasks.start(r.rpc.run)
	r.tasks.start(func() { r.watchLeader(r.raftStopped) })
	r.tasks.start(func() { r.watchCatchUp(entries) })
	r.tasks.start(r.watchContact)
	r.tasks.start(func() { r.trans.WatchLeader(r.raftStopped, r.prepareElection) })
	r.tasks.start(func() { newWatchdog(r).run(r.raftStopped) })
	r.tasks.start(func() { r.coalescer.reap(r.raftStopped) })
	counts := raftlog.Counts{Trailing: o.Timing.TrailingLogs, Threshold: o.Timing.SnapshotThreshold}
	r.tasks.start(func() { r.compactor.Run(r.raftStopped, r.raft, r.running.Reload, counts, r.Wait) })
	r.tasks.start(func() { r.checkpoints.Run(r.raftStopped, r.raft) })
	callAge := func() time.Duration { return r.opts.Log.Status().Hung }
	r.tasks.start(func() { r.applied.Persist(r.raftStopped, r.appliedFile(), callAge, r.log) })
	r.startHooks()
	return nil
}

// startRaft puts the cache and the guard on top of a log and starts raft. It returns the log below the guard.
func (r *Replica) startRaft(entries raft.LogStore) (_ raft.LogStore, err error) {
	if !r.opts.LogStore.DisableLogCache {
		entries = raftlog.NewCache(entries, logCacheEntries(r.opts.Memory), r.running.Applied)
	}
	guard := &raftlog.Guard{
		LogStore: entries, Snapshots: r.snapshots, Refused: r.failAndBlock, Applied: r.running.Applied, Inspect: r.inspectAtStart,
		Leads:   func() bool { return r.Running() && r.raft.State() == raft.Leader },
		Running: r.Running, Corrupt: r.opts.OnCorrupt, Tracker: r.applied, OnStore: r.armWatchdog,
	}
	r.guard.Store(guard)
	r.hooks.noteStart(entries)
	if r.raft, err = newRaft(raftConfig(&r.opts.Timing, r.id, r.log), &fsm{r}, guard, r.votes, r.snapshots, r.trans); err != nil {
		return nil, err
	}
	r.running.Store(r.raft)
	return entries, nil
}

func (r *Replica) acceptForward(conn net.Conn, from string) {
	tracked, ok := r.conns.Add(conn)
	if !ok {
		return
	}
	if !r.Spawn(func() {
		if err := forward.Serve(tracked, r); err != nil {
			r.log.Debug("a forwarding connection failed", "from", from, "error", err)
		}
	}) {
		_ = tracked.Close()
	}
}

func (r *Replica) acceptAppends(conn net.Conn, from string) {
	if !r.Spawn(func() {
		if err := r.trans.ServeAppends(conn); errors.Is(err, peernet.ErrFrame) {
			r.log.Error("an append was corrupted in transit: the leader will resend it", "from", from, "error", err)
		}
	}) {
		_ = conn.Close() // the replica is shutting down
	}
}

// newRaft calls raft.NewRaft, and converts its panic over an unreadable entry into an error.
func newRaft(c *raft.Config, state raft.FSM, logs raft.LogStore, stable raft.StableStore, snaps raft.SnapshotStore, trans raft.Transport) (rf *raft.Raft, err error) {
	defer func() {
		switch broken := recover().(type) {
		case nil:
		case error:
			err = fmt.Errorf("%w: %w. Its disk lost synced data: check the disk. If the other servers have a leader, "+
				"run `holdfast operator reset-server` here. Otherwise keep this store, which may have the last copy of some writes",
				contract.ErrLogDamaged, broken)
		default:
			panic(broken)
		}
	}()
	return raft.NewRaft(c, state, logs, stable, snaps, trans)
}

func raftConfig(t *contract.Timing, id string, log hclog.Logger) *raft.Config {
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(id)
	rc.Logger = log.Named("raft")
	rc.HeartbeatTimeout = t.HeartbeatTimeout
	rc.ElectionTimeout = t.ElectionTimeout
	rc.LeaderLeaseTimeout = t.LeaderLeaseTimeout
	rc.CommitTimeout = t.CommitTimeout
	rc.SnapshotInterval = t.SnapshotInterval
	rc.SnapshotThreshold = cmp.Or(t.SnapshotThreshold, space.MinEntries) // until the compactor's first check
	rc.TrailingLogs = t.TrailingLogs
	rc.MaxAppendEntries = raftnet.BatchEntries // also the depth of the apply queue
	rc.BatchApplyCh = true                     // so that submitting an entry never blocks
	rc.ShutdownOnRemove = false
	rc.NoLegacyTelemetry = true
	return rc
}

// prepareElection connects to the voters that may succeed a silent leader. The election, the first append and the first
// forwarded write would otherwise each wait three round trips for a handshake.
func (r *Replica) prepareElection() {
	_, leader := r.running.Following()
	for _, s := range r.running.Servers() {
		if s.Suffrage != raft.Voter || s.ID == leader || string(s.ID) == r.id {
			continue
		}
		to := peernet.Peer{ID: string(s.ID), Addr: string(s.Address)}
		for _, kind := range []peernet.Kind{peernet.KindRaft, peernet.KindAppend, peernet.KindForward} {
			r.Spawn(func() { r.opts.Endpoint.Prepare(r.ctx, to, kind) })
		}
	}
}

// electSoleVoter starts an election if there is no other server whose heartbeat raft could be waiting for. Call it before
// WatchLeader, which changes the same timeout.
func (r *Replica) electSoleVoter() {
	t := &r.opts.Timing
	if servers := r.running.Servers(); !t.ElectSoleVoter || len(servers) != 1 || string(servers[0].ID) != r.id {
		return
	}
	for _, timeout := range []time.Duration{t.LeaderLeaseTimeout, t.HeartbeatTimeout} { // a lower timeout makes raft check immediately
		if err := r.running.Reload(func(c *raft.ReloadableConfig) { c.HeartbeatTimeout = timeout }); err != nil {
			r.log.Debug("the election waits for the heartbeat timeout", "error", err)
		}
	}
}
