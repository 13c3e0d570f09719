// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keyproof

import (
	"maps"
	"slices"
	"time"
)

// A stage states whether a node makes the exception for older nodes. The values are part of File.
//
//	no data ──▶ fresh ──an older node has the key──▶ excepting ◀── data, but no File
//	              │                                     │
//	              └────────────▶ enforcing ◀────────────┘  no node has needed the exception for a while
//
// Only a node that has the key can cause a step to excepting, or delay the one from it. That includes a member that still
// accepts unencrypted gossip, and passes on the nodes that join it. No step leaves enforcing, but a start with
// Config.Optional deletes File.
type stage string

const (
	// fresh demands the proof, but may still find that it has joined a cluster with older nodes.
	fresh     stage = "fresh"
	excepting stage = "excepting"
	enforcing stage = "enforcing"
)

// A state is what a node has concluded so far.
type state struct {
	Stage stage `json:"stage"`
	// Awaited are the servers from the first start with a key that have not been seen to prove it. They may be down, or too old
	// to gossip. A server that is added later does not count, because a stranger can join during the exception.
	Awaited []string `json:"awaited,omitempty"`
	// Older are the members that have not been seen to prove the key. Gossip forgets failed members at a restart, so this has the
	// time since which each is missing from it, or else zero.
	Older map[string]time.Time `json:"older,omitempty"`

	unneededSince time.Time // zero while the exception may be needed
}

// A Member is a node that gossip knows, and that has not left.
type Member struct {
	Name string
	// LiveServer is false for client nodes and for failed servers.
	LiveServer bool
	// Proves is false for an older node.
	Proves bool
}

// Evidence is what a node knows of its cluster at one time.
type Evidence struct {
	Now time.Time
	// Members include the node itself.
	Members []Member
	// Departed are the nodes that have left, or that gossip has removed.
	Departed []string
	// Forgeable means that gossip accepts unencrypted messages, so that a stranger may have invented members.
	Forgeable bool
	// Servers are the names in a server's list of servers.
	Servers []string
	// Settle is how long a running node may take to become a member.
	Settle time.Duration
	// ReconnectTimeout is how long a missing node is expected to return.
	ReconnectTimeout time.Duration
}

// stillOlder returns the next value of state.Older.
func stillOlder(was map[string]time.Time, e Evidence) map[string]time.Time {
	older := map[string]time.Time{}
	for name, missing := range was {
		if missing.IsZero() {
			missing = e.Now
		}
		if e.Now.Sub(missing) < e.ReconnectTimeout {
			older[name] = missing
		}
	}
	for _, name := range e.Departed {
		delete(older, name)
	}
	for _, m := range e.Members {
		if m.Proves {
			delete(older, m.Name)
		} else {
			older[m.Name] = time.Time{}
		}
	}
	return older
}

// decide returns the next state, and the sorted names of the nodes that may need the exception.
func decide(s state, e Evidence) (next state, needing []string) {
	if s.Stage == enforcing {
		return s, nil
	}
	next.Stage = s.Stage
	next.Older = stillOlder(s.Older, e)
	if len(next.Older) > 0 && !e.Forgeable {
		next.Stage = excepting
	}
	for _, name := range s.Awaited {
		proves := slices.ContainsFunc(e.Members, func(m Member) bool { return m.Name == name && m.Proves })
		if !proves && slices.Contains(e.Servers, name) {
			next.Awaited = append(next.Awaited, name)
		}
	}
	needing = slices.AppendSeq(slices.Clone(next.Awaited), maps.Keys(next.Older))
	slices.Sort(needing)
	needing = slices.Compact(needing)

	informed := slices.ContainsFunc(e.Members, func(m Member) bool { return m.LiveServer })
	switch {
	case len(needing) > 0 || !informed:
	case s.unneededSince.IsZero():
		next.unneededSince = e.Now
	case e.Now.Sub(s.unneededSince) < e.Settle:
		next.unneededSince = s.unneededSince
	default:
		next.Stage = enforcing
	}
	return next, needing
}
