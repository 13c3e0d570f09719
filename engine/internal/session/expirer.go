// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package session

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	// checkInterval is how often the leader looks for sessions whose time is over.
	checkInterval = time.Second
	// ttlFactor times its TTL a session lives on without a renewal. Consul has the same, and clients count on it: Patroni
	// asks for half of the time that it needs.
	ttlFactor = 2
	// sessionsPerEntry is how many ends share a log entry.
	sessionsPerEntry = 256
)

// A expirer ends sessions while its node leads: it has the clock that the state machine does not have. What it
// knows is in no log. The next leader gives every session its full time again.
type expirer struct {
	mu struct {
		sync.Mutex
		term    uint64               // that the rest is of; 0 while another node leads
		since   time.Time            // when the term's first look was
		until   map[string]time.Time // when a session ends, by ID
		expired map[string]bool      // whose end is on its way; they are not renewed any more
	}
	all []kv.Session // at the index changed; for run alone
	at  uint64
}

// lead begins a term anew.
func (e *expirer) lead(term uint64, now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.term != term {
		e.mu.term, e.mu.since, e.mu.until, e.mu.expired = term, now, map[string]time.Time{}, map[string]bool{}
	}
}

// track takes note of which sessions there are, and forgets the others.
func (e *expirer) track(all []kv.Session) {
	e.all = all
	there := make(map[string]bool, len(all))
	for i := range all {
		there[all[i].ID] = true
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.mu.until, func(id string, _ time.Time) bool { return !there[id] })
	maps.DeleteFunc(e.mu.expired, func(id string, _ bool) bool { return !there[id] })
}

// due returns the IDs of the sessions to invalidate. lastSeen returns when a node was last alive.
func (e *expirer) due(now time.Time, lastSeen func(node string) time.Time) []string {
	var due []string
	silent := map[string]bool{} // by node
	e.mu.Lock()
	defer e.mu.Unlock()
	for i := range e.all {
		s := &e.all[i]
		if s.TTLValue > 0 {
			until, known := e.mu.until[s.ID]
			if !known {
				until = now.Add(ttlFactor * s.TTLValue)
				e.mu.until[s.ID] = until
			}
			if now.After(until) {
				e.mu.expired[s.ID] = true
			}
		}
		if slices.Contains(s.NodeChecks, contract.SerfHealth) {
			gone, known := silent[s.Node]
			if !known {
				gone = min(now.Sub(lastSeen(s.Node)), now.Sub(e.mu.since)) > contract.FailAfter
				silent[s.Node] = gone
			}
			if gone {
				e.mu.expired[s.ID] = true
			}
		}
		if e.mu.expired[s.ID] {
			due = append(due, s.ID)
		}
	}
	return due
}

// renew restarts the TTL of a session, and reports whether the session is still valid.
func (e *expirer) renew(term uint64, s *kv.Session, now time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.term == term && s.TTLValue > 0 { // otherwise the first check of the term starts the TTL
		e.mu.until[s.ID] = now.Add(ttlFactor * s.TTLValue)
	}
	return !e.mu.expired[s.ID]
}
