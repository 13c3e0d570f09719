// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"errors"
	"fmt"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/raftlog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/raftnet"
)

// run starts raft over the log, as the server of an ID, and what works beside it.
func (p *partition) run(cfg *Config, snaps raft.SnapshotStore, id string) error {
	p.self.Name, p.snapshots = id, snaps
	p.hashes.identify(id)
	p.members = newMembers(p, &cfg.Timing)
	p.keeper, p.carrier, p.roster = &keeper{p: p, heard: p.heardFrom}, newCarrier(p), newRoster(p, cfg)
	p.registrar = newRegistrar(p, cfg.datacenter())
	if *p.logState.Load() != quorum.Begun || len(p.others.all()) == 0 {
		p.promise.Set(lineage.Position{}, 0) // it has promised nothing, or nobody else could know
	}
	logs := raftnet.NewAheadLog(p.logs.Log, raft.ServerID(id), p.running.Load)
	self := peernet.Peer{ID: id, Addr: p.self.Address}
	p.trans = raftnet.New(raftnet.Options{
		Self: self, Raft: &p.running, Stream: raftnet.NewStream(p.net, self), Dial: p.net.Dial, Log: logs, VoteFloor: &p.promise, LeaseTime: p.leaseTime,
		Stalled: p.stalled, OnLeader: p.noticeHeard, Spawn: p.spawn, Await: p.answer, Logger: p.log.Named("raft-net"),
	})
	p.net.Handle(peernet.KindAppend, id, p.acceptAppends)
	if err := raftlog.DropIfOutdated(p.logs, snaps); err != nil {
		return errors.Join(err, p.trans.Close())
	}
	if err := p.lineage.prepare(snaps); err != nil {
		return errors.Join(err, p.trans.Close())
	}
	p.checks = raftlog.NewCheckpoints(p.name, cfg.RaftLogStore.Verification, cfg.Logger, logs, snaps)
	entries := p.checks.Wrap(logs)
	if !cfg.RaftLogStore.DisableLogCache {
		var err error
		if entries, err = raft.NewLogCache(logCacheEntries, entries); err != nil {
			return errors.Join(err, p.checks.Close(), p.trans.Close())
		}
	}
	above := &raftlog.Guard{LogStore: entries, Snapshots: snaps, Leads: func() bool { return p.raft.State() == raft.Leader }, Refused: p.failForGood, Applied: p.running.Applied, Inspect: p.inspectAtStart}
	p.guard.Store(above)
	var err error
	if p.raft, err = newRaft(raftConfig(cfg, id, p.log), &fsm{p}, above, p.logs, snaps, p.trans); err != nil {
		return errors.Join(err, p.checks.Close(), p.trans.Close())
	}
	p.running.Store(p.raft)
	p.publishSnapshotSettings()
	p.waiting.Store(nil)
	p.net.Handle(peernet.KindForward, id, p.acceptForward)
	p.net.Handle(peernet.KindHTTP, id, p.carrier.take)
	p.hashes.start()
	p.wg.Go(p.carrier.run)
	p.wg.Go(func() { p.keeper.run(p.stopCh) })
	p.wg.Go(p.expireDelays)
	p.wg.Go(func() { p.roster.run(p.stopCh) })
	p.wg.Go(func() { p.registrar.run(p.stopCh) })
	p.wg.Go(func() { p.watchLeader(p.stopCh) })
	p.wg.Go(func() { p.watchCatchUp(entries) })
	p.wg.Go(p.watchContact)
	p.wg.Go(func() { p.watchdog(p.stopCh) })
	p.wg.Go(func() { p.co.reap(p.stopCh) })
	p.wg.Go(func() { p.compactor.Run(p.stopCh, p.raft, cfg.Timing.TrailingLogs, p.answer) })
	p.wg.Go(func() { p.checks.Run(p.stopCh, p.raft) })
	p.wg.Go(func() { p.recall(p.ctx) })
	p.wg.Go(func() { p.lineage.run(p.ctx) })
	if p.logs.Converted && p.checks != nil {
		p.wg.Go(func() { p.wantCheckpoint(p.ctx) })
	}
	p.wg.Go(func() { p.members.run(p.stopCh) })
	return nil
}

// newRaft is raft.NewRaft, which panics over an entry that it cannot read.
func newRaft(c *raft.Config, state raft.FSM, logs raft.LogStore, stable raft.StableStore, snaps raft.SnapshotStore, trans raft.Transport) (r *raft.Raft, err error) {
	defer func() {
		switch broken := recover().(type) {
		case nil:
		case error:
			err = fmt.Errorf("%w: %w. Its disk lost what it had promised to keep: look at the disk, and give this server an empty store; it gets its data from the others",
				contract.ErrLogDamaged, broken)
		default:
			panic(broken)
		}
	}()
	return raft.NewRaft(c, state, logs, stable, snaps, trans)
}

func raftConfig(cfg *Config, id string, log hclog.Logger) *raft.Config {
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(id)
	rc.Logger = log.Named("raft")
	rc.HeartbeatTimeout = cfg.Timing.HeartbeatTimeout
	rc.ElectionTimeout = cfg.Timing.ElectionTimeout
	rc.LeaderLeaseTimeout = cfg.Timing.LeaderLeaseTimeout
	rc.CommitTimeout = cfg.Timing.CommitTimeout
	rc.SnapshotInterval = cfg.Timing.SnapshotInterval
	rc.SnapshotThreshold = cfg.Timing.SnapshotThreshold
	rc.TrailingLogs = cfg.Timing.TrailingLogs
	rc.MaxAppendEntries = maxAppendEntries
	rc.BatchApplyCh = true // so that handing over an entry never blocks
	rc.ShutdownOnRemove = false
	rc.NoLegacyTelemetry = true
	return rc
}
