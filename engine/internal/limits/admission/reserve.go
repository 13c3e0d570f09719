// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"hash/crc32"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A purpose is a kind of write that a cluster needs in order to operate, and that has its own reserve beyond the data quota.
type purpose uint8

const (
	forLocks purpose = iota
	forSessions
	forCatalog
	forLogins
	// forACLs is every other change of the ACL table. These require the permission to manage ACLs, so no team can use it up.
	forACLs
	purposes
)

var purposeNames = [purposes]string{forLocks: "locks", forSessions: "sessions", forCatalog: "the catalog", forLogins: "logins", forACLs: "ACL changes"}

// purposeOf returns the reserve that may pay for a growth. ok is false if there is none.
func purposeOf(g kv.Growth) (_ purpose, ok bool) {
	switch {
	case g.Kind == kv.DataLocks:
		return forLocks, true
	case g.Kind == kv.DataSessions:
		return forSessions, true
	case g.Kind == kv.DataCatalog:
		return forCatalog, true
	case g.Kind == kv.DataACL && g.Owner != "" && strings.HasPrefix(g.Name, acl.TokenPrefix):
		return forLogins, true
	}
	return forACLs, g.Kind == kv.DataACL
}

// reserveBytes returns the size of each reserve. Together they stay below the excess with which CheckRestore accepts a
// cluster's own snapshot.
func reserveBytes(quota int64) int64 { return min(max(quota/64, 1<<20), 8<<20) }

const (
	// ownerShares is how many owners it takes to exhaust the second half of a reserve.
	ownerShares = 8
	// ownerSlots bounds the memory of a reserve. Owners whose names hash to the same slot have one share.
	ownerSlots = 256
)

// A reserve admits a bounded growth for one purpose. Any write may use its first half. The second half is given out in
// shares, so that an application that registers or logs in without end does not stop the others.
type reserve struct {
	started  bool
	base     int64 // the size of the purpose's tables at the first write
	admitted int64 // the sum of all growth since then
	// shared is the part of the second half that is taken, and shares divides it by owner.
	shared int64
	shares [ownerSlots]int64
}

// take reports whether a reserve of limit bytes admits a growth, and records it if so. size is the current size of the
// purpose's tables. Without byOwner, the reserve has no shares.
func (r *reserve) take(g kv.Growth, size, limit int64, byOwner bool) bool {
	if !r.started {
		r.started, r.base = true, size
	}
	// The tables also grow by other writes, and the sum ignores deletions. Each is an upper bound.
	used := min(size-r.base, r.admitted)
	share := &r.shares[crc32.ChecksumIEEE([]byte(g.Owner))%ownerSlots]
	switch half := limit / 2; {
	case !byOwner && used+g.Bytes <= limit:
	case used+g.Bytes <= half:
		if r.shared > 0 {
			r.shared, r.shares = 0, [ownerSlots]int64{}
		}
	case byOwner && r.shared+g.Bytes <= half && *share+g.Bytes <= half/ownerShares:
		r.shared += g.Bytes
		*share += g.Bytes
	default:
		return false
	}
	r.admitted += g.Bytes
	return true
}
