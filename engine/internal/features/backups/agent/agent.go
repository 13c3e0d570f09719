// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package agent backs a cluster up by itself: at intervals it makes an archive, keeps it at a destination, and removes
// those that are too old.
//
// Each node has an agent, and that of the leader acts. The others look at the destination as well, so that every node
// can say how old the last backup is, and whether it could make the next one.
//
// # What it guarantees
//
// What is at the destination decides when the next backup is due, so that a new leader goes on where the last one was. Old
// backups are deleted only after a new one was read back and verified, so the last good one stays. An encrypted one is
// verified with its file key, which is in memory until then.
//
// # What it does not do
//
// It keeps no record of its own. Two leaders at once, of whom one does not know yet that it is none, may both make a
// backup; each is whole.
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

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// Config is what an agent needs. All of it is required.
type Config struct {
	Options options.Backup // valid, with its defaults
	// Open opens the destination. It is asked anew each time, so that credentials can be replaced.
	Open func(ctx context.Context) (destination.Store, error)
	// Prefix returns the prefix of the archives that the agent creates, counts and removes. It may change.
	Prefix func() string
	// Leads tells whether this node leads; changed is closed when that may be different.
	Leads func() (leads bool, changed <-chan struct{})
	// Save writes an archive of the cluster.
	Save   func(ctx context.Context, w io.Writer) error
	Logger hclog.Logger
}

const (
	// lookEvery is how old an agent's knowledge of the destination may be.
	lookEvery = 5 * time.Minute
	// lookAgain is when an agent looks next while a backup is overdue that another one makes.
	lookAgain = time.Minute
	// silence is how long a destination may do nothing before it is given up.
	silence = 5 * time.Minute
)

var (
	errSilent = fmt.Errorf("it has made no progress for %v", silence)
	errLed    = errors.New("another node is now the leader and takes the backup")
)

// Agent backs a cluster up while Run runs.
type Agent struct {
	cfg    Config
	made   Kept   // the newest of this agent's own; Run's
	prefix string // of the current turn; Run's
	// unverified is set while the leader's last upload exists but could not be read back; Run's.
	unverified bool

	mu struct {
		sync.Mutex
		status Status
	}
}

// Status is what an agent knows.
type Status struct {
	Last    *Kept     // the newest archive, nil where there is none
	Count   int       // of archives at the destination
	Next    time.Time // when the next is due, zero until the destination has answered
	Running time.Time // since when one is being made, zero where none is
	// Failure is why the last attempt of this node failed, nil since one did not.
	Failure  error
	FailedAt time.Time
	// Retention is why expired archives could not be deleted after the last backup. It is nil on followers.
	Retention error
}

// New returns an agent that does nothing before Run.
func New(cfg Config) *Agent { return &Agent{cfg: cfg} }

// Status returns what the agent knows, from memory.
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

// Run works until ctx ends.
func (a *Agent) Run(ctx context.Context) {
	for failures := 0; ; {
		leads, changed := a.cfg.Leads()
		rest, err := a.turn(ctx, leads, changed)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil && leads && a.unverified: // the failure stays until a backup is verified
		case err == nil:
			failures = 0
			a.change(func(s *Status) { s.Failure = nil })
		case errors.Is(err, errLed):
			a.cfg.Logger.Info("a backup was abandoned", "why", err)
		default:
			failures++
			rest = pause(failures, a.cfg.Options.Every())
			a.failed(err)
			a.cfg.Logger.Error("the backup failed", "destination", a.cfg.Options.Destination, "error", err, "again_in", rest)
		}
		timer := time.NewTimer(rest)
		select {
		case <-timer.C:
		case <-changed:
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

func (a *Agent) failed(err error) {
	a.change(func(s *Status) { s.Failure, s.FailedAt = err, time.Now() })
}

// turn looks at the destination and, on the leader, does what is due. It returns how long nothing is to do.
func (a *Agent) turn(ctx context.Context, leads bool, changed <-chan struct{}) (time.Duration, error) {
	if prefix := a.cfg.Prefix(); prefix != a.prefix {
		a.prefix, a.made = prefix, Kept{}
	}
	if !leads {
		a.change(func(s *Status) { s.Retention = nil }) // the leader reports it
	}
	store, err := a.cfg.Open(ctx)
	if err != nil {
		return 0, err
	}
	defer func() { _ = store.Close() }() // nothing is under way
	all, err := a.look(ctx, store)
	if err != nil {
		return 0, err
	}
	next := a.next(all)
	if leads && !time.Now().Before(next) {
		made, err := a.backUp(ctx, store, changed)
		a.unverified = errors.Is(err, destination.ErrUnverified)
		if err != nil {
			return 0, err
		}
		if a.cfg.Prefix() != a.prefix { // the new archive may lack data that the older ones have
			return 0, nil
		}
		a.made = made
		if err = a.tidy(ctx, store, made); err != nil && ctx.Err() == nil {
			a.cfg.Logger.Warn("expired backups cannot be deleted", "destination", a.cfg.Options.Destination, "error", err)
		}
		a.change(func(s *Status) { s.Retention = err })
		next = a.next(nil)
	}
	a.change(func(s *Status) { s.Next = next })
	if rest := time.Until(next); rest > 0 {
		return min(rest, lookEvery), nil
	}
	return lookAgain, nil // the leader is at it
}

// next is when the next backup is due.
func (a *Agent) next(all []Kept) time.Time {
	every := a.cfg.Options.Every()
	if a.cfg.Options.Recipients != "" { // the first encrypted backup is due immediately
		all = slices.DeleteFunc(slices.Clone(all), func(k Kept) bool { return !strings.HasSuffix(k.Name, backup.EncryptedSuffix) })
	}
	if a.made.Name != "" { // some destinations list a file late
		all = append([]Kept{a.made}, all...)
	}
	return due(all, every, time.Now())
}
