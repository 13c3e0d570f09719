// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package move

import (
	"maps"
	"slices"
	"time"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/migrate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/uuids"
)

// defaultLockDelay is that of a session in both products.
const defaultLockDelay = 15 * time.Second

// A lockWatch infers Consul's lock delays, which its API does not report, from the sessions of consecutive passes. A session that
// ends may have lost its locks, so they are delayed even if it has released them first.
type lockWatch struct {
	since time.Time
	// longest is the longest lock delay that a session has had.
	longest time.Duration
	last    []migrateproto.Session
	until   map[string]time.Time // by key
}

// observe records the sessions of a pass.
func (w *lockWatch) observe(now time.Time, sessions []migrateproto.Session) {
	if w.until == nil {
		w.since, w.until = now, map[string]time.Time{}
		if len(sessions) == 0 {
			w.longest = defaultLockDelay
		}
	}
	exists := map[string]bool{}
	for i := range sessions {
		exists[sessions[i].ID] = true
		w.longest = max(w.longest, min(sessions[i].LockDelay, time.Minute))
	}
	for i := range w.last {
		if s := &w.last[i]; !exists[s.ID] {
			for _, key := range s.Locks {
				w.until[string(key)] = now.Add(s.LockDelay)
			}
		}
	}
	for i := range sessions {
		for _, key := range sessions[i].Locks {
			delete(w.until, string(key))
		}
	}
	w.last = sessions
}

// blind returns how much longer a lock that was lost before the first pass may be delayed.
func (w *lockWatch) blind(now time.Time) time.Duration {
	return max(w.since.Add(w.longest).Sub(now), 0)
}

// delays returns the delays that may still apply. freed are the keys that were locked once, and are not now.
func (w *lockWatch) delays(now time.Time, freed [][]byte) (all []migrateproto.Delay) {
	left := map[string]time.Duration{}
	for _, key := range freed {
		left[string(key)] = w.blind(now)
	}
	for key, until := range w.until {
		left[key] = max(left[key], until.Sub(now))
	}
	for _, key := range slices.Sorted(maps.Keys(left)) {
		if left[key] > 0 {
			all = append(all, migrateproto.Delay{Key: []byte(key), For: left[key]})
		}
	}
	return all
}

// withDelays adds a lost session for each delay. exists reports whether a key does: the others are deleted again.
func withDelays(sessions []migrateproto.Session, delays []migrateproto.Delay, exists func(key []byte) bool) []migrateproto.Session {
	all := slices.Clone(sessions)
	for _, delay := range delays {
		s := api.Session{Name: "lock delay", LockDelay: delay.For, Behavior: "delete"}
		if exists(delay.Key) {
			s.Behavior = "release"
		}
		// A stand-in cannot change its behavior, so each behavior has its own ID.
		s.ID = uuids.Derive(uuid.Nil(), append([]byte(s.Behavior+" "), delay.Key...)).String()
		all = append(all, migrateproto.Session{Session: s, Locks: [][]byte{delay.Key}, Lost: true})
	}
	return all
}

// outlasted returns the session with the shortest TTL if a pause would outlast it, or nil. A client renews a session after half
// of its TTL, and gives up its locks when the other half has passed.
func outlasted(sessions []migrateproto.Session, pause time.Duration) *migrateproto.Session {
	var shortest *migrateproto.Session
	limit := 2 * pause
	for i := range sessions {
		ttl, _ := time.ParseDuration(sessions[i].TTL) // 0 if it has none
		if ttl > 0 && ttl < limit && !migrate.IsStandIn(&sessions[i].Session) {
			shortest, limit = &sessions[i], ttl
		}
	}
	return shortest
}
