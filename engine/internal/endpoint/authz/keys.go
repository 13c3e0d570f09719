// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"iter"
	"sort"
	"time"
	"unicode/utf8"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/keylist"
)

// KeyReader is the part of a Backend that serves lists from the node's own copy of the keys.
type KeyReader interface {
	// Keyspace returns a state whose keys under the prefix satisfy the consistency mode. It returns ErrNotReady if the node
	// does not catch up with the leader within maxLag.
	Keyspace(ctx context.Context, partition, prefix string, c contract.Consistency, maxLag time.Duration) (kv.Keyspace, contract.Meta, error)
	// Lineage identifies the history to which a partition's indexes belong. It changes when they may be used again.
	Lineage(partition string) string
}

// Keys authorizes a list, and returns what the caller sees under the prefix. See KeyReader.Keyspace.
func (g *Guard) Keys(ctx context.Context, partition, prefix string, c contract.Consistency, maxLag time.Duration) (*ReadableKeys, contract.Meta, error) {
	id, err := g.reader(ctx, c)
	if err == nil {
		err = id.CheckList(prefix) // a denied request must not wait for the leader
	}
	if err != nil {
		return nil, contract.Meta{}, err
	}
	all, m, err := g.backend.Keyspace(ctx, partition, prefix, c, maxLag)
	if err != nil {
		return nil, m, err
	}
	id, err = g.reader(ctx, c) // by catching up, the node may have learned of a migration or of other rules
	if err != nil {
		return nil, m, err
	}
	filter, err := acl.FilterKeys(id, prefix)
	if err != nil {
		return nil, m, err
	}
	v := &ReadableKeys{source: g.backend, all: all, partition: partition, prefix: prefix, filter: filter, rules: filter.Fingerprint()}
	return v, m, nil
}

// ReadableKeys is the keys under a prefix that one token may read, in one state. It is immutable.
type ReadableKeys struct {
	source            KeyReader
	all               kv.Keyspace
	partition, prefix string
	filter            acl.KeyFilter
	rules             string
}

// Rules identifies which keys the token may read. It is empty if that is every key with the prefix.
func (v *ReadableKeys) Rules() string { return v.rules }

// Index returns the index of the last change under the prefix.
func (v *ReadableKeys) Index() uint64 { return v.all.Index(v.prefix) }

// LastChange returns the index of the last change of any key.
func (v *ReadableKeys) LastChange() uint64 { return v.all.Index("") }

// Version is kv.Keyspace.Version.
func (v *ReadableKeys) Version() uint64 { return v.all.Version(v.prefix) }

// HasChangesSince is kv.Keyspace.HasChangesUnder.
func (v *ReadableKeys) HasChangesSince(index uint64) bool {
	return v.all.HasChangesUnder(v.prefix, index)
}

// Scope identifies everything besides an index that determines which keys a client has received. It is the same at every server.
func (v *ReadableKeys) Scope() string {
	sum := sha256.Sum256([]byte(memo.Key(v.source.Lineage(v.partition), v.partition, v.prefix, v.rules)))
	return hex.EncodeToString(sum[:12])
}

// skipAfter is the number of consecutive hidden keys after which a list looks for the end of their range.
const skipAfter = 16

// Entries returns the readable entries in order, and sets hidden if it passes any other. With a separator, it truncates each
// key as kv.QueryKeys does. It omits the names up to and including after. It calls visit before each key, hidden or not, and
// stops if that returns false.
func (v *ReadableKeys) Entries(separator, after string, visit func() bool, hidden *bool) iter.Seq[kv.Entry] {
	return func(yield func(kv.Entry) bool) {
		listing := v.filter.Listing(separator)
		from, more := startAfter(&listing, after)
		for more {
			skip := "" // the prefix whose remaining keys cannot affect the result
			unreadable := 0
			for e := range v.all.Entries(v.prefix, from) {
				if !visit() {
					return
				}
				name, outcome := listing.Add(e.Key)
				if outcome == keylist.Hidden {
					*hidden = true
					unreadable++
					if unreadable%skipAfter == 0 {
						skip = v.hiddenPrefix(e.Key)
					}
					if skip != "" {
						break
					}
					continue
				}
				unreadable = 0
				e.Key = name
				if outcome == keylist.Listed && !yield(e) {
					return
				}
				// The rest of a folder matters only if it may contain the first hidden key.
				if listing.InFolder() && (*hidden || v.filter.AllowsAll(name)) {
					skip = name
					break
				}
			}
			from, more = acl.PastPrefix(skip)
		}
	}
}

// startAfter returns the first possible key of the page that follows a name. It returns false if no key can follow.
func startAfter(listing *keylist.Listing, name string) (string, bool) {
	if name == "" {
		return "", true
	}
	if folder := listing.FolderOf(name); folder != "" {
		return acl.PastPrefix(folder)
	}
	return name + "\x00", true
}

// hiddenPrefix returns the shortest prefix of key under which the token may read nothing, or "" if it has none.
func (v *ReadableKeys) hiddenPrefix(key string) string {
	n := sort.Search(len(key), func(i int) bool { return !v.filter.AllowsSome(key[:i+1]) })
	if n == len(key) {
		return ""
	}
	return key[:n+1]
}

// Changes returns the readable changes since an index, and sets hidden if it passes any other. It stops and sets inexpressible
// at a deleted prefix whose name cannot be sent, although the token may read keys under it: the token may not read the name
// itself, or JSON would alter it. The client then needs the whole list. visit is as for Entries.
func (v *ReadableKeys) Changes(since uint64, visit func() bool, hidden, inexpressible *bool) iter.Seq[kv.Change] {
	return func(yield func(kv.Change) bool) {
		for c := range v.all.Changes(v.prefix, since) {
			if !visit() {
				return
			}
			tree := c.Kind == kv.PrefixDeleted && v.filter.AllowsSome(c.Key)
			switch {
			case v.filter.Allows(c.Key) && (!tree || utf8.ValidString(c.Key)), tree && c.Key == v.prefix:
				if !yield(c) {
					return
				}
			case tree:
				*inexpressible = true
				return
			default:
				*hidden = true
			}
		}
	}
}

// maxSkippedNames limits the names of the rules from which the ranges of one transaction are built. The ranges take about twice
// as many bytes in its log entry.
const maxSkippedNames = 32 << 10

// skipHidden makes each get-tree pass over the keys that the identity may not read, so that they cost nothing. It reports
// whether it changed an operation.
func skipHidden(id *acl.Identity, ops []kv.TxnOp) (changed bool) {
	for i := range ops {
		if ops[i].Verb != kv.VerbGetTree {
			continue
		}
		if hidden := id.HiddenKeys(ops[i].Key, maxSkippedNames/len(ops)); hidden != nil {
			ops[i].Skip(hidden)
			changed = true
		}
	}
	return changed
}
