// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A key identifies one of the node's entries in the catalog.
type key struct {
	table table
	id    string
}

type table int

const (
	nodeTable table = iota
	serviceTable
	checkTable
)

var nodeKey = key{table: nodeTable}

func serviceKey(id string) key { return key{serviceTable, id} }
func checkKey(id string) key   { return key{checkTable, id} }

func (k key) String() string {
	switch k.table {
	case serviceTable:
		return fmt.Sprintf("service %.100q", k.id)
	case checkTable:
		return fmt.Sprintf("check %.100q", k.id)
	}
	return "node_meta"
}

func (k key) compare(o key) int {
	return cmp.Or(cmp.Compare(k.table, o.table), cmp.Compare(k.id, o.id))
}

// syncState tracks how the catalog may differ from the node.
type syncState struct {
	pending map[key]*record
	// failure is why the last round was incomplete, and failingSince when the first such round ended.
	failure      error
	failingSince time.Time
	rejections   bool // the last round left rejected entries
	// catalogMoved is when the catalog last accepted or rejected a write.
	catalogMoved time.Time
}

// A record is an entry that has to be written to the catalog or, if the node no longer has it, removed.
type record struct {
	version uint64    // the clock at its last change
	service string    // the ID of the service that it is, or belongs to
	unsent  bool      // the catalog cannot have it yet, so that its removal needs no write
	moved   bool      // the catalog may have the check under another service
	token   string    // the token of the request that made the last change, if it is used instead of the entry's token
	author  kv.Author // of the last change
	// settled is the last version that the catalog has accepted or, if err is a Rejection, rejected. err is the result of
	// the last attempt.
	settled uint64
	err     error
	// firstFailed and lastFailed span the attempts that have failed in a row, without a rejection.
	firstFailed, lastFailed time.Time
}

// markLocked records a change of an entry at the current clock.
func (a *Agent) markLocked(k key, service string, existed, exists bool) {
	r := a.mu.pending[k]
	switch {
	case r == nil:
		r = &record{unsent: !existed}
		a.mu.pending[k] = r
	case r.unsent && !exists:
		delete(a.mu.pending, k)
		return
	case r.service != service:
		r.moved = true
	}
	r.version, r.service, r.token = a.mu.clock, service, ""
	notify(a.wake)
}

// settleLocked records the result of writing a version of an entry.
func (a *Agent) settleLocked(k key, version uint64, err error) {
	switch r := a.mu.pending[k]; {
	case r == nil:
	case err == nil && r.version == version:
		delete(a.mu.pending, k)
	case err == nil || rejected(err):
		r.firstFailed, r.lastFailed = time.Time{}, time.Time{}
		if r.settled, r.err = version, err; r.version == version {
			r.token = "" // retries use the entry's token
		}
	default:
		r.settled, r.err = 0, err
		r.lastFailed = time.Now()
		if r.firstFailed.IsZero() {
			r.firstFailed = r.lastFailed
		}
	}
	broadcast(&a.mu.progress)
}

// syncedLocked reports whether the catalog has all entries of a change, or has rejected one.
func (a *Agent) syncedLocked(ch *change) (synced bool, rejection error) {
	synced = true
	for _, k := range ch.entries {
		switch r := a.mu.pending[k]; {
		case r == nil:
		case r.settled < min(r.version, ch.version):
			synced = false
		case r.err != nil:
			return false, r.err
		}
	}
	return synced, nil
}

// stuckLocked reports whether a change that started waiting at start has no prospect of reaching the catalog soon. Either no
// write has completed for syncWait, or one of its own entries has kept failing for that long.
func (a *Agent) stuckLocked(ch *change, start time.Time) bool {
	if stalled(start, a.mu.catalogMoved) {
		return true
	}
	return slices.ContainsFunc(ch.entries, func(k key) bool {
		r := a.mu.pending[k]
		return r != nil && r.lastFailed.Sub(start) >= syncWait && r.lastFailed.Sub(r.firstFailed) >= syncWait
	})
}
