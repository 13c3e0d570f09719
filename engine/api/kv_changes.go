// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// Headers of a response to ?since. Consul sends neither, and returns a plain list.
const (
	// ScopeHeader is the ?scope of the next request. Pages have it too.
	ScopeHeader = "Holdfast-Scope"
	// ResetHeader is a ResetReason. It is present if the response has all keys instead of the changes.
	ResetHeader = "Holdfast-Reset"
)

// A ResetReason tells why a server has returned all keys instead of the changes. Later releases may add reasons.
type ResetReason string

const (
	// ResetInitial means that the request had no position.
	ResetInitial ResetReason = "initial"
	// ResetHistory means that the server's history does not include the position: a snapshot was restored, all keys were
	// deleted, or too many deletions have followed.
	ResetHistory ResetReason = "history"
	// ResetScope means that the token's permissions have changed, or that the cluster was recovered or replaced.
	ResetScope ResetReason = "scope"
	// ResetSize means that the changes are too large for the server to hold in memory.
	ResetSize ResetReason = "size"
	// ResetUnsupported means that the server cannot return changes, as Consul cannot. The client sets it.
	ResetUnsupported ResetReason = "unsupported"
)

// A Position identifies a state of the keys under a prefix. It is valid at every node, and across restarts. The zero value
// is the position before the first request.
type Position struct {
	Index uint64
	// Scope identifies the cluster's history and the token's permissions. If it is empty, the server cannot report that
	// they have changed.
	Scope string
}

// unknownScope matches no scope of a server.
const unknownScope = "unknown"

func position(h http.Header) Position {
	return Position{Index: meta(h).Index, Scope: cmp.Or(h.Get(ScopeHeader), unknownScope)}
}

// A KVChange is the current entry of a key that was written, or a deletion. A deletion sets only the Key of its KVPair.
type KVChange struct {
	KVPair
	Deleted bool `json:",omitempty"`
	// Prefix extends a deletion to all keys that start with Key.
	Prefix bool `json:",omitempty"`
}

// KVChanges lead from one state of a prefix to a later one, without the states in between.
type KVChanges struct {
	// Changes must be applied in order. Deletions come first, and may name keys that the client has never seen.
	Changes []KVChange
	// Reset is set if Changes deletes the whole prefix and then lists all of its keys.
	Reset ResetReason `json:",omitempty"`
	// Next is the position after the changes.
	Next Position
}

// Apply updates a copy of the keys under the prefix.
func (c *KVChanges) Apply(keys map[string]KVPair) {
	var prefixes []string
	for _, one := range c.Changes {
		if one.Prefix {
			prefixes = append(prefixes, one.Key)
		}
	}
	if len(prefixes) > 0 {
		// Without nested prefixes, only the last one that does not sort after a key can match it.
		slices.Sort(prefixes)
		outer := prefixes[:1]
		for _, p := range prefixes[1:] {
			if !strings.HasPrefix(p, outer[len(outer)-1]) {
				outer = append(outer, p)
			}
		}
		maps.DeleteFunc(keys, func(key string, _ KVPair) bool {
			at, found := slices.BinarySearch(outer, key)
			return found || at > 0 && strings.HasPrefix(key, outer[at-1])
		})
	}
	for _, one := range c.Changes {
		if one.Deleted {
			delete(keys, one.Key)
		} else {
			keys[one.Key] = one.KVPair
		}
	}
}

// Changes returns what has changed under a prefix since a position. If o.Wait is set, it waits that long for a change.
// o.Index is ignored. The result may be empty, and its Next is the position for the next call in any case.
func (c *Client) Changes(ctx context.Context, prefix string, since Position, o Read) (KVChanges, Meta, error) {
	if o.Index = 0; o.Wait > 0 {
		o.Index = since.Index // so that a server that ignores ?since also waits
	}
	q := o.query()
	q.Set("recurse", "")
	q.Set("since", strconv.FormatUint(since.Index, 10))
	if since.Scope != "" {
		q.Set("scope", since.Scope)
	}
	all, h, err := readArray[KVChange](ctx, c, prefix, q)
	if err != nil {
		return KVChanges{}, Meta{}, err
	}
	changes := KVChanges{Changes: all, Reset: ResetReason(h.Get(ResetHeader)), Next: position(h)}
	if h.Get(ScopeHeader) == "" {
		changes.Reset = ResetUnsupported
		changes.Changes = slices.Insert(all, 0, KVChange{KVPair: KVPair{Key: prefix}, Deleted: true, Prefix: true})
	}
	return changes, meta(h), nil
}
