// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"bytes"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	// maxKnown limits the cached identities.
	maxKnown = 100_000
	// sweepPerToken is how many cached identities are checked for each new one. With a token per task, about one in so many
	// belongs to a deleted token.
	sweepPerToken = 4
)

// Objects is the part of kv.Catalog from which tokens are resolved.
type Objects interface {
	Object(of kv.ObjectTable, name string) (kv.Object, bool)
	Aliased(of kv.ObjectTable, alias string) (kv.Object, bool)
}

// A lookup is one read of an object, and its result. A missing object counts too: it may be created with a rule that denies.
type lookup struct {
	read  func(kv.Catalog, kv.ObjectTable, string) (kv.Object, bool)
	table kv.ObjectTable
	key   string

	name string // empty if the object was missing
	json []byte // shared with the immutable row, so that the comparison with an unchanged one is of pointers
}

// A recorder implements Objects, and records the lookups.
type recorder struct {
	state   kv.Catalog
	lookups []lookup
}

func (r *recorder) Object(of kv.ObjectTable, name string) (kv.Object, bool) {
	return r.record(lookup{read: kv.Catalog.Object, table: of, key: name})
}

func (r *recorder) Aliased(of kv.ObjectTable, alias string) (kv.Object, bool) {
	return r.record(lookup{read: kv.Catalog.Aliased, table: of, key: alias})
}

func (r *recorder) record(l lookup) (kv.Object, bool) {
	o, found := l.read(r.state, l.table, l.key)
	l.name = o.Name
	l.json = o.JSON
	r.lookups = append(r.lookups, l)
	return o, found
}

// A cachedIdentity is valid in every state in which its lookups have the same results. Authority.mu guards it.
type cachedIdentity struct {
	id      *Identity
	mode    Mode
	lookups []lookup
	checked uint64 // the ACL index at which the lookups last had those results
}

func aclIndex(c kv.Catalog) uint64 { return c.Index(kv.Query{Kind: kv.QueryACL}) }

func (e *cachedIdentity) validIn(c kv.Catalog) bool {
	index := aclIndex(c)
	if index == e.checked {
		return true
	}
	for _, l := range e.lookups {
		o, _ := l.read(c, l.table, l.key)
		if o.Name != l.name || !bytes.Equal(o.JSON, l.json) {
			return false
		}
	}
	e.checked = index
	return true
}

// cachedLocked returns the identity of a token in a state, or nil if that is not cached.
func (a *Authority) cachedLocked(c kv.Catalog, alias string, mode Mode) *Identity {
	e := a.mu.known[alias]
	if e == nil || e.mode != mode || !e.validIn(c) {
		return nil
	}
	return e.id
}

// remember caches and returns the identity of a token. If a concurrent call has cached one, it returns that instead.
func (a *Authority) remember(read *recorder, alias string, id *Identity, mode Mode) *Identity {
	a.mu.Lock()
	defer a.mu.Unlock()
	if first := a.cachedLocked(read.state, alias, mode); first != nil {
		return first
	}
	if a.mu.known == nil {
		a.mu.known = map[string]*cachedIdentity{}
	}
	a.sweepLocked(read.state)
	a.mu.known[alias] = &cachedIdentity{id: id, mode: mode, lookups: read.lookups, checked: aclIndex(read.state)}
	return id
}

// sweepLocked drops the outdated identities of a random sample, and makes space for a new one.
func (a *Authority) sweepLocked(c kv.Catalog) {
	sampled := 0
	for alias, e := range a.mu.known {
		if len(a.mu.known) >= maxKnown || !e.validIn(c) {
			delete(a.mu.known, alias)
		}
		sampled++
		if sampled == sweepPerToken {
			return
		}
	}
}
