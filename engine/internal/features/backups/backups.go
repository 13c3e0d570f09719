// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package backups saves and restores the partitions of a running server, and takes scheduled backups. An archive is written
// from memory while writes continue. A restore passes through the log, and replaces each partition atomically.
package backups

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/backups/agent"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// Options configure backups.
type Options struct {
	Cluster, ClusterID, Node string
	// Partitions are the names of all partitions, starting with the default one. Replica returns the replica of one,
	// or contract.ErrNoPartition.
	Partitions []string
	Replica    func(partition string) (feature.Replica, error)
	// OpenDestination opens the directory or bucket that holds the archives.
	OpenDestination func(context.Context, options.Backup) (destination.Store, error)
	// Prefix returns the prefix of the names of scheduled backups, which identifies the cluster and its lineage.
	Prefix func() string
	// Opened returns a channel that is closed once the cluster's setup is complete. Scheduled backups wait for it, because
	// an earlier one would be empty. It may be nil.
	Opened func() <-chan struct{}
	// OnForeignRestore, if set, is called after the backup of another cluster was restored.
	OnForeignRestore func(clusterID string)
	// Usage returns the size of the server's data and its quota. If it is nil, there is no quota.
	Usage func() *api.DataUsage
	// Memory is how many bytes the server may use, or 0 if that is unknown.
	Memory int64
	Logger hclog.Logger
}

// first returns the replica of the default partition.
func (o *Options) first() feature.Replica {
	r, _ := o.Replica(o.Partitions[0]) // it exists
	return r
}

func (o *Options) usage() api.DataUsage {
	if o.Usage == nil {
		return api.DataUsage{}
	}
	return *o.Usage()
}

// Backups saves and restores the partitions of a server, and runs scheduled backups.
type Backups struct {
	opts    Options
	mu      sync.Mutex // held while current changes
	current atomic.Pointer[schedule]
	// withdrawals outlasts the schedules, because the log is replayed before the first one.
	withdrawals *agent.Withdrawals
	// measured means that the gauges have been set. Only Measure uses it.
	measured bool
}

// A schedule is a running agent with its options.
type schedule struct {
	options options.Backup
	agent   *agent.Agent
	stop    func()
}

// New returns a Backups without a schedule. The caller must close it.
func New(o Options) *Backups { return &Backups{opts: o, withdrawals: agent.NewWithdrawals()} }

// Schedule replaces the schedule with b, which must be valid. An empty destination disables it. If b differs, a backup
// in progress is canceled. Only the leader of the default partition takes backups.
func (bs *Backups) Schedule(b options.Backup) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if s := bs.current.Load(); s != nil && s.options == b {
		return
	}
	bs.stopLocked()
	if b.Destination == "" {
		return
	}
	a := bs.newAgent(b)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{}) // closed when the agent has exited
	go func() {
		defer close(done)
		if bs.opts.Opened != nil {
			select {
			case <-bs.opts.Opened():
			case <-ctx.Done():
				return
			}
		}
		a.Run(ctx)
	}()
	bs.current.Store(&schedule{b, a, func() {
		cancel()
		select {
		case <-done:
		case <-time.After(stopTimeout): // a call hangs in the kernel: do not wait for the destination's disk
		}
	}})
}

func (bs *Backups) newAgent(b options.Backup) *agent.Agent {
	return agent.New(agent.Config{
		Options:     b,
		Open:        func(ctx context.Context) (destination.Store, error) { return bs.opts.OpenDestination(ctx, b) },
		Prefix:      bs.opts.Prefix,
		Leads:       bs.leads,
		Save:        bs.saveTo,
		Withdrawals: bs.withdrawals,
		Logger:      bs.opts.Logger.Named("backup"),
	})
}

// stopTimeout is how long an agent may take to exit.
const stopTimeout = time.Second

func (bs *Backups) stopLocked() {
	if s := bs.current.Swap(nil); s != nil {
		s.stop()
	}
}

// Close stops scheduled backups.
func (bs *Backups) Close() {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	bs.stopLocked()
}

// leads reports whether this node takes the cluster's backups.
func (bs *Backups) leads() (leads bool, changed <-chan struct{}) {
	status := bs.opts.first().Status()
	return status.Leader != nil, status.Changed
}

// saveTo writes an archive of all partitions.
func (bs *Backups) saveTo(ctx context.Context, w io.Writer) error {
	a, _, err := bs.Archive(ctx, "", contract.Consistent)
	if err != nil {
		return err
	}
	_, err = a.WriteTo(w)
	return errors.Join(err, a.Close())
}
