// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keyproof

import (
	"slices"
	"time"
)

// A stage states whether a node makes the exception for older nodes. The values are part of File.
//
//	no data ──▶ fresh ──an older node has the key──▶ excepting ◀── data, but no File
//	              │                                     │
//	              └────────────▶ enforcing ◀────────────┘  no node has needed the exception for a while
//
// Only a node that has the key can cause a step to excepting, or delay the one from it. No step leaves enforcing.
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
	// Forgeable means that gossip accepts unencrypted messages, so that a stranger may have invented members.
	Forgeable bool
	// Servers are the names in a server's list of servers.
	Servers []string
	// Settle is how long a running node may take to become a member.
	Settle time.Duration
}

// decide returns the next state, and the sorted names of the nodes that may need the exception.
func decide(s state, e Evidence) (next state, needing []string) {
	if s.Stage == enforcing {
		return s, nil
	}
	next.Stage = s.Stage
	for _, m := range e.Members {
		if !m.Proves {
			needing = append(needing, m.Name)
		}
	}
	if len(needing) > 0 && !e.Forgeable {
		next.Stage = excepting
	}
	for _, name := range s.Awaited {
		proves := slices.ContainsFunc(e.Members, func(m Member) bool { return m.Name == name && m.Proves })
		if !proves && slices.Contains(e.Servers, name) {
			next.Awaited = append(next.Awaited, name)
		}
	}
	needing = slices.Compact(slices.Sorted(slices.Values(append(needing, next.Awaited...))))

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
