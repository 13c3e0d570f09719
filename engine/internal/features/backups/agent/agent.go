// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package agent takes scheduled backups: it periodically writes an archive to a destination and deletes expired ones.
//
// Every node runs an agent, but only the leader's takes backups. The others list the destination too, so that every
// node can report the age of the last backup and whether it can reach the destination.
//
// # Guarantees
//
// The contents of the destination determine when the next backup is due, so a new leader continues the schedule. Old
// backups are deleted only after a new one was read back and verified, so the last good one is kept. An encrypted
// backup is verified with its file key, which stays in memory until then.
//
// A requested backup ([Agent.Take]) neither moves the schedule nor counts toward the number of retained backups, so frequent
// requests cannot displace older backups. It expires with the scheduled ones around it.
//
// # Limits
//
// The agent has no persistent state. A deposed leader and its successor may both take a backup; each archive is
// complete.
package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// Config configures an Agent. All fields are required.
type Config struct {
	Options options.Backup // valid, with its defaults
	// Open opens the destination. It is called for every round, so that rotated credentials take effect.
	Open func(ctx context.Context) (destination.Store, error)
	// Prefix returns the prefix of the archives that the agent creates, counts and removes. It may change.
	Prefix func() string
	// Leads reports whether this node is the leader. changed is closed when that may have changed.
	Leads func() (leads bool, changed <-chan struct{})
	// Save writes an archive of the cluster.
	Save func(ctx context.Context, w io.Writer) error
	// Withdrawals cause extra backups.
	Withdrawals *Withdrawals
	Logger      hclog.Logger
}

const (
	// listInterval is the longest interval between listings of the destination.
	listInterval = 5 * time.Minute
	// overdueListInterval is the interval between listings while another node's backup is overdue.
	overdueListInterval = time.Minute
	// stallTimeout is how long an operation on the destination may make no progress before it is canceled.
	stallTimeout = 5 * time.Minute
)

var (
	errStalled        = fmt.Errorf("it has made no progress for %v", stallTimeout)
	errLostLeadership = errors.New("another node is now the leader and takes the backup")
)

// Agent takes scheduled backups while Run is running.
type Agent struct {
	cfg         Config
	lastWritten Archive // the newest archive that this agent wrote; owned by Run
	prefix      string  // prefix for the current round; owned by Run
	// unverified is set while the leader's last upload exists but could not be read back. It is owned by Run.
	unverified bool
	// extra is the archive that this leader wrote ahead of the schedule, and extraDue is when it writes the next. Either may be
	// zero. They are owned by Run.
	extra    Archive
	extraDue time.Time

	mu struct {
		sync.Mutex
		status Status
	}
}

// Status is the state of scheduled backups as seen by one agent.
type Status struct {
	Last    *Archive  // the newest archive, or nil
	Count   int       // number of archives at the destination
	Next    time.Time // when the next backup is due; zero until the destination has responded
	Running time.Time // start of the backup in progress, or zero
	// Failure is the error of this node's last attempt, or nil if it succeeded.
	Failure  error
	FailedAt time.Time
	// Retention is why expired archives could not be deleted after the last backup. It is nil on followers.
	Retention error
	// Listed is when the latest successful listing began. Seen has the latest values of Last, and must not be modified.
	Listed time.Time
	Seen   []api.SeenBackup
	// Lost is when a listing last ended that lacked the previous Last, and had no newer archive.
	Lost time.Time
}

// maxSeen is the length of Status.Seen. With the shortest interval, it reaches back beyond another server's latest listing.
const maxSeen = 5

// setLast records the newest archive.
func (s *Status) setLast(last Archive) {
	s.Last = &last
	if n := len(s.Seen); n == 0 || last.Begun.After(s.Seen[n-1].At) {
		kept := s.Seen[max(n+1-maxSeen, 0):]
		s.Seen = append(slices.Clip(kept), api.SeenBackup{At: last.Begun, SeenAt: time.Now()})
	}
}

// New returns an agent. The caller must call Run.
func New(cfg Config) *Agent { return &Agent{cfg: cfg} }

// Status returns the current status without contacting the destination.
func (a *Agent) Status() Status {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.status
}

func (a *Agent) change(f func(*Status)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f(&a.mu.status)
}

// Run follows the schedule until ctx is canceled.
func (a *Agent) Run(ctx context.Context) {
	for failures := 0; ; {
		leads, changed := a.cfg.Leads()
		rest, err := a.runOnce(ctx, leads, changed)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil && leads && a.unverified: // the failure stays until a backup is verified
		case err == nil:
			failures = 0
			a.change(func(s *Status) { s.Failure = nil })
		case errors.Is(err, errLostLeadership):
			a.cfg.Logger.Info("a backup was abandoned", "why", err)
		default:
			failures++
			rest = pause(failures, a.cfg.Options.Every())
			a.failed(err)
			a.cfg.Logger.Error("the backup failed", "destination", a.cfg.Options.Destination, "error", err, "again_in", rest)
		}
		var withdrawn <-chan struct{}
		if leads && err == nil && a.extraDue.IsZero() {
			withdrawn = a.cfg.Withdrawals.noted
		}
		select {
		case <-time.After(rest):
		case <-changed:
		case <-withdrawn:
		case <-ctx.Done():
			return
		}
	}
}

func (a *Agent) failed(err error) {
	a.change(func(s *Status) { s.Failure, s.FailedAt = err, time.Now() })
}

// runOnce lists the destination and, on the leader, takes a backup if one is due. It returns the delay until the next
// round.
func (a *Agent) runOnce(ctx context.Context, leads bool, changed <-chan struct{}) (time.Duration, error) {
	if prefix := a.cfg.Prefix(); prefix != a.prefix {
		a.prefix, a.lastWritten, a.extra = prefix, Archive{}, Archive{}
		a.change(func(s *Status) { s.Seen = nil })
	}
	if !leads {
		a.extra, a.extraDue = Archive{}, time.Time{}
		a.change(func(s *Status) { s.Retention = nil }) // the leader reports it
	}
	store, err := a.cfg.Open(ctx)
	if err != nil {
		return 0, err
	}
	defer func() { _ = store.Close() }() // no operation is in progress
	all, err := a.list(ctx, store)
	if err != nil {
		return 0, err
	}
	next := a.next(all)
	if leads {
		a.scheduleExtra(all)
	}
	regular := !time.Now().Before(next)
	if leads && (regular || !a.extraDue.IsZero() && !time.Now().Before(a.extraDue)) {
		made, err := a.backUp(ctx, store, changed)
		a.unverified = errors.Is(err, destination.ErrUnverified)
		if err == nil || a.unverified { // the destination has the file
			a.extraDue = time.Time{}
		}
		if err != nil {
			return 0, err
		}
		if a.cfg.Prefix() != a.prefix { // the prefix has changed, so the new archive may lack data that the older ones have: delete nothing
			return 0, nil
		}
		a.deleteExtra(ctx, store)
		if regular {
			a.retain(ctx, store, made)
			next = a.next(nil)
		} else {
			a.extra = made
		}
	}
	a.change(func(s *Status) { s.Next = next })
	if !a.extraDue.IsZero() && a.extraDue.Before(next) {
		return time.Until(a.extraDue), nil
	}
	if rest := time.Until(next); rest > 0 {
		return min(rest, listInterval), nil
	}
	return overdueListInterval, nil // the leader is presumably taking the backup
}

// retain applies the retention after a regular backup.
func (a *Agent) retain(ctx context.Context, store destination.Store, made Archive) {
	a.lastWritten = made
	err := a.deleteExpired(ctx, store, made)
	if err != nil && ctx.Err() == nil {
		a.cfg.Logger.Warn("expired backups cannot be deleted", "destination", a.cfg.Options.Destination, "error", err)
	}
	a.change(func(s *Status) { s.Retention = err })
}

// next returns the time at which the next regular backup is due.
func (a *Agent) next(all []Archive) time.Time {
	every := a.cfg.Options.Every()
	all = slices.DeleteFunc(slices.Clone(all), func(k Archive) bool { return k.Name == a.extra.Name || backup.IsRequested(k.Name) })
	if a.cfg.Options.Recipients != "" { // the first encrypted backup is due immediately
		all = slices.DeleteFunc(all, func(k Archive) bool { return !strings.HasSuffix(k.Name, backup.EncryptedSuffix) })
	}
	if a.lastWritten.Name != "" { // a new file may be missing from the listing
		all = append([]Archive{a.lastWritten}, all...)
	}
	return due(all, every, time.Now())
}
