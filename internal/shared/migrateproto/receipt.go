// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrateproto

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"sort"
)

// ReceiptRecord is the name of the row in the ACL table that holds the Receipt.
const ReceiptRecord = "migration-receipt"

// A Receipt records what a cluster received from a completed migration: everything that the source had at Index, except what
// was skipped. Only such data can have been deleted in the cluster, so a reverse migration deletes nothing else from the
// source.
type Receipt struct {
	Source string `json:"source"`
	// Index is an index of the source. It is 0, which covers nothing, if more was skipped than a receipt can list.
	Index uint64 `json:"index"`
	// ACLs reports whether the source's ACL objects were part of the migration.
	ACLs bool `json:"acls"`
	// Skipped is the concatenation of the sorted fingerprints of the keys and objects that were not copied. After the switch
	// of a move, it also has the LockRef of each locked key.
	Skipped []byte `json:"skipped,omitempty"`
}

const (
	// A collision of fingerprints only prevents a deletion.
	fingerprintBytes = 8
	// maxSkipped keeps a receipt within the size of one row.
	maxSkipped = 40_000
)

// KeyRef returns the reference by which a receipt knows a key.
func KeyRef(name string) Ref { return Ref{Kind: KindKey, ID: name} }

// LockRef returns the reference by which a receipt knows that a key was locked.
func LockRef(name string) Ref { return Ref{Kind: "lock", ID: name} }

// MaxLocks is how many locks a receipt lists.
const MaxLocks = 10_000

// WasLocked reports whether a session held a key at the switch. The end of that session changes the key in a fenced Consul.
func (r *Receipt) WasLocked(name string) bool { return r.Skips(LockRef(name)) }

func fingerprint(r Ref) []byte {
	if r.Kind != KindKey {
		r = r.Folded()
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %x %x", r.Kind, r.Node, r.ID))
	return sum[:fingerprintBytes]
}

// NewReceipt returns the receipt for a source at an index.
func NewReceipt(source string, index uint64, acls bool, skipped []Ref) *Receipt {
	if len(skipped) > maxSkipped {
		return &Receipt{Source: source, ACLs: acls}
	}
	all := make([][]byte, len(skipped))
	for i, ref := range skipped {
		all[i] = fingerprint(ref)
	}
	slices.SortFunc(all, bytes.Compare)
	return &Receipt{Source: source, Index: index, ACLs: acls, Skipped: slices.Concat(all...)}
}

// Skips reports whether the migration left a key or object behind.
func (r *Receipt) Skips(ref Ref) bool {
	if ref.Kind.IsACL() && !r.ACLs {
		return true
	}
	if len(r.Skipped) == 0 {
		return false
	}
	want := fingerprint(ref)
	_, found := sort.Find(len(r.Skipped)/fingerprintBytes, func(i int) int {
		return bytes.Compare(want, r.Skipped[i*fingerprintBytes:][:fingerprintBytes])
	})
	return found
}
