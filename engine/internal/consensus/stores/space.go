// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftlog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/space"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/capacity"
)

// sizer is implemented by Disks that report their own sizes.
type sizer interface {
	// Size returns the capacity and free space of dir's disk, in bytes.
	Size(dir string) (total, free int64, err error)
}

// querySize is the source of all sizes of disks. It may block, and returns the zero value with an error.
func querySize(disks Disks, dir string) (space.Size, error) {
	query := capacity.Disk
	if s, ok := disks.(sizer); ok {
		query = s.Size
	}
	total, free, err := query(dir)
	if err != nil {
		return space.Size{}, err
	}
	return space.Size{Total: total, Free: free}, nil
}

// logSpace connects the users of a log's data disk to its budget.
type logSpace struct {
	budget   atomic.Pointer[space.Budget] // the latest one
	evidence atomic.Int64                 // bytes that may be deleted
	timeLeft atomic.Int64                 // nanoseconds until new data is refused during a stall, or 0
	forecast space.Forecast               // for Plan only
}

// QuerySize queries the size of the data disk. It may block, and returns the zero value on an error.
func (l *Log) QuerySize() space.Size {
	size, _ := querySize(l.set.cfg.Disks, l.Dir) // the disk watcher logs an error
	return size
}

// planStart sets the budget that applies until raft runs.
func (l *Log) planStart() space.Budget {
	budget := space.Plan(space.Usage{Size: l.QuerySize(), Snapshot: raftlog.LargestSnapshot(l.Dir)})
	l.space.budget.Store(&budget)
	return budget
}

// Plan implements raftlog.Disk. Only the compactor calls it.
func (l *Log) Plan(u *space.Usage) space.Budget {
	u.Evidence = l.space.evidence.Load() // first, so that evidence that is deleted meanwhile is not missing from both
	u.Size = l.QuerySize()
	status := l.Status()
	u.AwaitsSnapshot = status.AwaitsSnapshot
	budget := space.Plan(*u)
	l.space.budget.Store(&budget)
	if status.Budget.TimeLeft > 0 && !status.KeepsUp { // the backlog grows
		l.space.timeLeft.Store(int64(l.space.forecast.Sample(time.Now(), *u)))
	} else {
		l.space.forecast = space.Forecast{}
		l.space.timeLeft.Store(0)
	}
	return budget
}

// Budget returns the latest budget of the data disk, from memory.
func (l *Log) Budget() space.Budget { return *l.space.budget.Load() }

// SpaceReport returns what the other servers learn about the space for the log, from memory.
func (l *Log) SpaceReport() space.Report {
	status := l.Status()
	if len(status.Sides) == 0 || status.Off != "" {
		return l.Budget().Report(0, 0)
	}
	return l.Budget().Report(status.Budget.Bytes, status.Budget.Used)
}

// SetEvidence sets how many bytes of evidence the caller deletes from the data disk if the budget demands it.
func (l *Log) SetEvidence(bytes int64) { l.space.evidence.Store(bytes) }

// SideBudget returns the latest budget of the side disk, from memory. It is zero without failover.
func (l *Log) SideBudget() space.SideBudget {
	if l.side == nil {
		return space.SideBudget{}
	}
	return l.set.sideBudget(*l.side.size.Load())
}

// QuerySideBudget is like SideBudget, but queries the side disk, which must exist. It may block.
func (l *Log) QuerySideBudget() space.SideBudget {
	size, _ := querySize(l.set.cfg.Disks, l.side.path) // the disk watcher logs an error
	return l.set.sideBudget(size)
}

func (set *Set) sideBudget(size space.Size) space.SideBudget {
	return space.Plan(space.Usage{Size: size, Shared: set.cfg.Failover.Mode == options.AmongStores}).Side
}
