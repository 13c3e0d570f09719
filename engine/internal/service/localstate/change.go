// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"
)

const (
	// leaderWait is how long a change waits for the catalog while no leader is known. It is not zero, because a node
	// learns of a new leader with some delay.
	leaderWait = time.Second
	// searchWait applies instead while silent servers delay the search for a leader. It allows for two of them.
	searchWait = 3 * time.Second
	// syncWait is how long a change waits for disks that complete no write, and for a catalog that completes none although a
	// leader is known. It waits behind other changes for as long as those make progress.
	syncWait = 8 * time.Second
	// pollEvery is how often a waiting change checks those limits and triggers a retry of a failed sync.
	pollEvery = 100 * time.Millisecond
)

// A change is what one request has modified.
type change struct {
	by      *Caller  // nil unless a client has requested it
	version uint64   // the clock afterwards
	entries []key    // of the catalog
	files   []string // by service
	undo    []func() // to be called in reverse order, under the mutex
	// volatile means that the change need not be durable, because it is repeated after a restart, like a heartbeat or a
	// definition in a configuration file.
	volatile bool
}

// noteLocked marks an entry as pending for the catalog, and its service's file as unsaved. existed and exists report
// whether the entry is present before and after the change.
func (a *Agent) noteLocked(ch *change, k key, service string, existed, exists bool) {
	a.mu.clock++
	a.markLocked(k, service, existed, exists)
	if r := a.mu.pending[k]; r != nil {
		r.author = cmp.Or(ch.by, &Caller{}).Author
	}
	a.unsavedLocked(service)
	broadcast(&a.mu.changed)
	ch.version, ch.entries, ch.files = a.mu.clock, append(ch.entries, k), append(ch.files, service)
}

// putServiceLocked replaces a service, or removes it with its checks if s is nil.
func (a *Agent) putServiceLocked(ch *change, id string, s *service) {
	a.claimLocked(ch.by, id)
	a.supersedeSideLocked(id)
	old := a.mu.services[id]
	if old != nil {
		a.refundLocked(&old.charge)
	}
	if s != nil {
		a.setServiceLocked(id, s)
		a.chargeServiceLocked(s, old)
	} else {
		for _, c := range a.checksOfLocked(id) {
			a.putCheckLocked(ch, c.def.CheckID, nil)
		}
		a.setServiceLocked(id, nil)
		if u := a.mu.unverified[id]; u != nil && u.Before.empty() { // the changes cancel out
			delete(a.mu.unverified, id)
		}
	}
	a.noteLocked(ch, serviceKey(id), id, old != nil, s != nil)
	ch.undo = append(ch.undo, func() {
		if a.mu.services[id] == s {
			a.putServiceLocked(&change{}, id, old)
		}
	})
}

// putCheckLocked replaces a check and starts the new one, or removes it if c is nil.
func (a *Agent) putCheckLocked(ch *change, id string, c *check) {
	old := a.mu.checks[id]
	for _, version := range []*check{old, c} {
		if version != nil {
			a.claimLocked(ch.by, version.def.ServiceID)
		}
	}
	if old != nil {
		a.stopLocked(old)
		a.supersedeSideLocked(old.def.ServiceID)
		a.noteLocked(ch, checkKey(id), old.def.ServiceID, true, c != nil)
	}
	if c != nil {
		a.startLocked(c)
		a.supersedeSideLocked(c.def.ServiceID)
		a.noteLocked(ch, checkKey(id), c.def.ServiceID, old != nil, true)
	}
	ch.undo = append(ch.undo, func() {
		switch {
		case a.mu.checks[id] != c: // a later change has replaced it
		case old != nil && (old.def.ServiceID == "" || a.mu.services[old.def.ServiceID] != nil):
			restored := *old // its goroutine may not have exited yet
			a.putCheckLocked(&change{}, id, &restored)
		case c != nil:
			a.putCheckLocked(&change{}, id, nil)
		}
	})
}

// commit is await, and undoes a change that the catalog rejects.
func (a *Agent) commit(ctx context.Context, ch *change) error {
	err := a.await(ctx, ch)
	if !rejected(err) {
		return err
	}
	a.mu.Lock()
	for _, undo := range slices.Backward(ch.undo) {
		undo()
	}
	undone := &change{version: a.mu.clock, files: ch.files, volatile: true}
	a.mu.Unlock()
	_ = a.await(ctx, undone) // the rejection is the error to report
	return err
}

// await returns nil when a change is durable on one of the disks and, if there is a leader, in the catalog.
func (a *Agent) await(ctx context.Context, ch *change) error {
	if len(ch.entries)+len(ch.files) == 0 {
		return nil
	}
	start, tick := time.Now(), time.NewTicker(pollEvery)
	defer tick.Stop()
	for {
		waited, leader := time.Since(start), a.hasLeader()
		a.mu.Lock()
		synced, rejection := a.syncedLocked(ch)
		saved, diskErr := a.savedLocked(ch, waited)
		disksHang := !saved && stalled(start, a.mu.diskMoved)
		stuck := !synced && a.stuckLocked(ch, start)
		failure, progress := a.mu.failure, a.mu.progress
		a.mu.Unlock()
		patience := leaderWait
		if !synced && a.cfg.Hurry != nil && a.cfg.Hurry(start) {
			patience = searchWait
		}
		offline := !leader && waited >= patience || a.cfg.HasLeader == nil && failure != nil
		switch {
		case rejection != nil:
			return rejection
		case diskErr != nil && !ch.volatile:
			return fmt.Errorf("the change applies only until the node stops, because it could not be saved: %w", diskErr)
		case saved && (synced || offline):
			return nil
		case disksHang:
			return ErrUnsaved
		case stuck && saved:
			return ErrUnconfirmed
		}
		select {
		case <-progress:
		case <-tick.C:
			if !synced {
				notify(a.wake)
			}
		case <-ctx.Done():
			return ctx.Err()
		case <-a.ctx.Done():
			return a.ctx.Err()
		}
	}
}

// stalled reports whether a queue that last moved at moved has stood still for syncWait since start.
func stalled(start, moved time.Time) bool {
	return time.Since(start) >= syncWait && time.Since(moved) >= syncWait
}

func (a *Agent) hasLeader() bool { return a.cfg.HasLeader == nil || a.cfg.HasLeader() }
