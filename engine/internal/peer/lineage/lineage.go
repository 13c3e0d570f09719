// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package lineage identifies the history of a partition's raft log: the bootstrap that created it and the recoveries
// since then. Raft compares logs by index and term only, which is sound within one history. Two bootstraps, or the two
// sides of a recovery, reuse the same indexes and terms for different entries, so their servers must never exchange
// raft messages.
//
// The package compares identities (lineage.go), decides the steps of a recovery (recovery.go), parses peers.json
// (peers.go) and stores lineage.json next to the log (record.go). It does no network I/O.
package lineage

import (
	"crypto/rand"
	"encoding/hex"
	"slices"
)

// A Nonce is a random value that identifies a founder of a log, or a recovery.
type Nonce string

// NewNonce returns a random Nonce.
func NewNonce() Nonce {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return Nonce(hex.EncodeToString(b[:]))
}

// An ID identifies a history. The zero ID belongs to logs that a version without lineages bootstrapped.
type ID struct {
	// Founders holds the nonces of the servers that bootstrapped the log, sorted. A founder sees the nonces of at least
	// a majority, so the sets of any two founders intersect without a further round of agreement.
	Founders []Nonce `json:"founders,omitempty"`
	// Recoveries holds one nonce per recovery, oldest first.
	Recoveries []Nonce `json:"recoveries,omitempty"`
}

// A Relation describes another history from the point of view of this one.
type Relation int

// The relations.
const (
	Same      Relation = iota
	Older              // this history was recovered from the other
	Newer              // the other history was recovered from this one
	Unrelated          // another bootstrap, or a separate recovery
)

// Bootstrap returns the ID of a log with the given founders. It is zero if a founder has no nonce, because that server
// runs a version that could not connect to any other lineage.
func Bootstrap(founders ...Nonce) ID {
	if slices.Contains(founders, "") {
		return ID{}
	}
	return ID{Founders: slices.Compact(slices.Sorted(slices.Values(founders)))}
}

// IsZero reports whether id is the zero ID.
func (id ID) IsZero() bool { return len(id.Founders)+len(id.Recoveries) == 0 }

// Compare returns what other is to id.
func (id ID) Compare(other ID) Relation {
	sameBootstrap := len(id.Founders)+len(other.Founders) == 0 ||
		slices.ContainsFunc(id.Founders, func(n Nonce) bool { return slices.Contains(other.Founders, n) })
	shared := min(len(id.Recoveries), len(other.Recoveries))
	switch {
	case !sameBootstrap || !slices.Equal(id.Recoveries[:shared], other.Recoveries[:shared]):
		return Unrelated
	case len(id.Recoveries) > shared:
		return Older
	case len(other.Recoveries) > shared:
		return Newer
	}
	return Same
}

// Merge adds the founders that only other knows, so that all servers of a history converge on one name.
func (id ID) Merge(other ID) ID {
	id.Founders = Bootstrap(slices.Concat(id.Founders, other.Founders)...).Founders
	return id
}

// String returns the name of the history in status output and in the names of backups. It is empty for the zero ID.
func (id ID) String() string {
	switch {
	case len(id.Recoveries) > 0:
		return string(id.Recoveries[len(id.Recoveries)-1])
	case len(id.Founders) > 0:
		return string(id.Founders[0])
	}
	return ""
}

// Choose returns the history that a server without a log joins: the most recently recovered one among the peers that
// have a log, and among unrelated ones the one with a leader. It returns false while that is ambiguous.
// It never returns a history from before the known one.
func Choose(known ID, peers []Peer) (Record, bool) {
	current := slices.DeleteFunc(slices.Clone(peers), func(p Peer) bool {
		return known.Compare(p.Record.ID) == Older ||
			slices.ContainsFunc(peers, func(o Peer) bool { return p.Record.ID.Compare(o.Record.ID) == Newer })
	})
	if slices.ContainsFunc(current, func(p Peer) bool { return p.Leads }) {
		current = slices.DeleteFunc(current, func(p Peer) bool { return !p.Leads })
	}
	if len(current) == 0 || slices.ContainsFunc(current, func(p Peer) bool { return current[0].Record.ID.Compare(p.Record.ID) != Same }) {
		return Record{}, false
	}
	return Record{ID: current[0].Record.ID, Recovery: current[0].Record.Recovery}, true
}
