// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft-wal/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftlog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// A Log is the raft log of a store's partition, with failover to its side disk.
type Log struct {
	*failover.Log
	Partition string
	Dir       string // of the partition
	StorePath string
	Identity  store.Identity // of the store, as it was at the start

	// Converted reports that this start moved the log to another backend.
	Converted bool
	// Existed reports that the log's files were there before this start, even if it has no entries.
	Existed bool

	set         *Set
	store       *openStore
	side        *side                            // nil without failover
	backend     atomic.Pointer[logstore.Backend] // the effective one
	unconverted *api.Problem                     // why the log is not in the configured backend
	stats       *logStats
	space       logSpace
	log         hclog.Logger
}

// memoryBudget is how many bytes of a stalled log's backlog stay in memory. The rest is read back from the side disk.
const memoryBudget = 16 << 20

// OpenLog opens the log of the i-th store, and converts it if that was requested. The caller must close it.
func (set *Set) OpenLog(ctx context.Context, clock *Deadline, i int) (*Log, error) {
	cfg, st, name := &set.cfg, set.stores[i], store.PartitionName(i)
	l := &Log{
		Partition: name, Dir: filepath.Join(st.cfg.Path, "raft", name), StorePath: st.cfg.Path, Identity: st.id,
		set: set, store: st, stats: newLogStats(name, st.id.StoreID), log: set.log.With("partition", name),
	}
	if err := (vfs.OS{}).MkdirAll(l.Dir); err != nil {
		return nil, err
	}
	_, existed, detectErr := logstore.Detect(l.Dir)
	if _, failed := errors.AsType[*fs.PathError](detectErr); failed && !errors.Is(detectErr, vfs.ErrCorrupt) {
		return nil, detectErr // Open reports the other errors, which do not go away
	}
	l.Existed = existed
	budget := l.planStart()
	segmentMB := min(cmp.Or(cfg.LogStore.WAL.SegmentSizeMB, logstore.DefaultWALSegmentSizeMB), int(budget.Segment>>20))
	opts := logstore.Options{
		Backend: logstore.Backend(cfg.LogStore.Backend), WALSegmentSizeMB: segmentMB, NoFreelistSync: cfg.LogStore.BoltDB.NoFreelistSync,
		Logger: l.log, Metrics: raftlog.Metrics("raft.wal."),
	}
	warned := cfg.ConvertLog // a conversion logs its own result
	limits := set.limits.Load()
	fc := failover.Config{
		FS: cfg.Disks.FS(l.Dir), Dir: l.Dir,
		Open: func() (failover.Store, error) {
			logs, warning, err := cfg.Disks.OpenLog(l.Dir, opts)
			if err != nil {
				return nil, err
			}
			if warning != "" && !warned {
				warned = true
				l.log.Warn(warning)
			}
			backend := logs.Backend()
			l.backend.Store(&backend)
			return logs, nil
		},
		Cluster: cfg.ClusterID, Node: cfg.NodeID, Store: st.id.StoreID, Partition: name,
		Previous:  cfg.previousSides(i),
		Threshold: limits.threshold, MaxSync: limits.maxSync, Hedge: limits.hedge,
		JournalFileSize: cfg.Failover.JournalFileSize, JournalBudget: cfg.Failover.JournalBudget,
		MemoryBudget: memoryBudget, Metrics: l.stats, Progress: clock.Progress,
		Room:   func() int64 { return l.Budget().Backlog },
		Endure: cfg.Endure,
		Fatal: func(err error) {
			cfg.Fatal(fmt.Errorf("the disk of the store %s (%s): %w", st.cfg.Path, st.describeDevice(), err))
		},
		Logger: l.log.Named("failover"),
	}
	if l.side = set.sides[cfg.sidePath(i)]; l.side != nil {
		fc.Side = l.side.disk
	}
	open := func() (log *failover.Log, err error) {
		var reading time.Duration
		if backend, found, _ := logstore.Detect(l.Dir); found && backend == logstore.BoltDB { // Open reports an error
			reading = store.ReadTime(st.cfg.Path) // it verifies the whole file
		}
		err = clock.Extend(reading, func() error {
			bound, cancel := clock.Context(ctx)
			defer cancel()
			log, err = failover.Open(bound, fc)
			return err
		})
		return log, err
	}
	log, err := open()
	if err == nil && cfg.ConvertLog && *l.backend.Load() != opts.Backend {
		timeout := cfg.OpenTimeout/2 + store.ReadTime(st.cfg.Path) // opening a log may read all of it, and reports no progress
		if err := clock.Watch(ctx, timeout, func(ctx context.Context, w logstore.Watchdog) error { return set.convert(ctx, w, l, log, opts) }); err != nil {
			return nil, err
		}
		log, err = open()
	}
	if errors.Is(err, vfs.ErrCorrupt) || errors.Is(err, types.ErrCorrupt) {
		err = fmt.Errorf("%w: %w", contract.ErrLogDamaged, err)
	}
	if err != nil {
		return nil, err
	}
	set.addLog(log)
	l.Log = log
	return l, nil
}

// minStallLimit is the lowest StallLimit of a log without failover, whose only disk may be slow occasionally.
const minStallLimit = time.Second

// slowStallFactor is how many times its usual latency an append on slow disks takes before it may be stalled.
const slowStallFactor = 4

// StallLimit is how long an append may hang before a leader looks for a healthier server.
func (l *Log) StallLimit() time.Duration {
	limits := l.set.limits.Load()
	limit := max(2*limits.threshold, slowStallFactor*l.UsualLatency())
	if l.side == nil || limits.off() {
		return max(minStallLimit, limit)
	}
	return limit
}

// SideDir returns the store's directory on the side disk, which contains the log's journal. It is empty without failover.
func (l *Log) SideDir() string {
	if l.side == nil {
		return ""
	}
	return filepath.Join(l.side.path, "side", l.Identity.StoreID)
}

// Facts returns what the log knows about its disks, for the verdict on the store. It reads memory only.
func (l *Log) Facts() health.StoreFacts {
	s := l.Status()
	facts := health.StoreFacts{
		Path:           l.StorePath,
		Wait:           s.Stalled,
		WaitLimit:      l.StallLimit(),
		Call:           s.Hung,
		WriteError:     s.PrimaryErr,
		NoSpace:        s.PrimaryFull,
		MetDamage:      s.PrimaryDamaged,
		OnSide:         s.Active == api.Secondary,
		KeepsUp:        s.KeepsUp,
		AwaitsSnapshot: s.AwaitsSnapshot,
	}
	if l.side != nil {
		facts.SidePath = l.side.path
	}
	return facts
}

// convert closes the log, which empties its journal if that fits, and moves it to the configured backend. A log that
// cannot be converted stays in use, and the node's status reports why: availability matters more than the backend.
func (set *Set) convert(ctx context.Context, w logstore.Watchdog, l *Log, log *failover.Log, opts logstore.Options) error {
	if err := log.Close(ctx); err != nil {
		return fmt.Errorf("closing the log to convert it: %w", err)
	}
	opts.Watchdog = w
	from := *l.backend.Load()
	disks, ok := set.cfg.Disks.(Converter)
	if !ok {
		l.keepBackend(from, opts.Backend, errors.ErrUnsupported)
		return nil
	}
	start := time.Now()
	if result, err := disks.ConvertLog(ctx, l.Dir, opts); err != nil {
		l.keepBackend(from, opts.Backend, err)
	} else {
		l.Converted = true
		l.log.Info("the raft log was converted", "from", result.From, "to", result.To, "entries", result.Entries, "bytes", result.Bytes, "took", time.Since(start))
	}
	return nil
}

// keepBackend records why a log was not converted.
func (l *Log) keepBackend(from, to logstore.Backend, why error) {
	l.log.Error("the raft log was not converted", "backend", from, "configured", to, "error", why)
	l.unconverted = &api.Problem{
		What: fmt.Sprintf("the log in %s still uses %s instead of %s", l.Dir, from, to), Why: why.Error(),
		Next: "It remains in use, and no data was lost. Fix the cause and convert it again",
	}
}

// Size returns the disk's capacity and free space as they were last polled.
func (l *Log) Size() (total, free int64) {
	size := l.store.size.Load()
	return size.Total, size.Free
}

// Report returns the status of the store, without its partition. It reads memory only.
func (l *Log) Report() api.Store {
	s := l.store
	total, free := l.Size()
	return api.Store{
		ID: s.id.StoreID, Path: s.cfg.Path, Mountpoint: s.mount.Point, Device: s.mount.Device(), MajMin: s.majMin(),
		SizeBytes: total, FreeBytes: free, Attrs: append([]string{}, s.cfg.Attrs...),
		ConfiguredBackend: l.set.cfg.LogStore.Backend, EffectiveBackend: string(*l.backend.Load()), Failover: l.failoverStatus(),
	}
}

// Problem returns why a requested conversion failed, or nil.
func (l *Log) Problem() *api.Problem { return l.unconverted }

// failoverStatus returns the log's part of /_status/stores.
func (l *Log) failoverStatus() api.Failover {
	s := l.Status()
	f := api.Failover{
		Mode: l.set.cfg.Failover.Mode, Active: s.Active, Sides: []api.Side{}, Off: s.Off,
		SwitchCount: s.Switches, HedgeCount: s.Hedges,
		PrimaryDurationNS: s.Primary.Nanoseconds(), SecondaryDurationNS: s.Secondary.Nanoseconds(),
		HedgeNS: s.Hedge.Nanoseconds(), Replayed: s.Replayed, Pending: s.Pending, PendingBytes: int64(s.Bytes), HungNS: s.Hung.Nanoseconds(),
		PrimaryError: s.PrimaryErr, Outlasting: s.Outlasting, KeepsUp: s.KeepsUp,
	}
	f.UnusedDisk = f.Mode == options.Disabled && l.set.cfg.Failover.SpareDisk
	if !s.LastSwitch.IsZero() {
		f.LastSwitch = &api.Switch{At: s.LastSwitch, Reason: s.LastReason}
	}
	for _, of := range s.Sides {
		f.Sides = append(f.Sides, api.Side{
			Path: of.Path, Healthy: of.Healthy, Late: of.Late, Armed: of.Armed, JournalBytes: s.Budget.Used, BudgetBytes: s.Budget.Bytes,
			Alarm: s.Budget.Alarm, TimeLeftNS: s.Budget.TimeLeft.Nanoseconds(), Error: of.Err,
		})
	}
	if l.side == nil || len(f.Sides) == 0 {
		return f
	}
	side := &f.Sides[0]
	side.Device = l.side.mount.Load().Device()
	side.FreeBytes = l.side.size.Load().Free
	side.ShortOfSpace = l.SideBudget().Short
	if left := l.space.timeLeft.Load(); left > 0 && left < side.TimeLeftNS {
		side.TimeLeftNS = left
		side.DataDiskFirst = true
	}
	return f
}

// slowestJournalRead is the lowest expected throughput of a side disk, in bytes per second.
const slowestJournalRead = 10 << 20

// ReadTime is store.ReadTime, plus the time to read a backlog that is still on the side disk.
func (l *Log) ReadTime() time.Duration {
	return store.ReadTime(l.StorePath) + time.Duration(l.Status().Bytes/slowestJournalRead)*time.Second
}
