// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"iter"
	"math"
	"slices"
	"strings"
	"sync"
	"weak"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// A keyScope is a topic of keys as some tokens may read it.
type keyScope struct {
	viewproto.Topic

	rules string // their fingerprint, or empty if they may read the whole topic
}

// scopeFor returns what a token sees of a topic. It returns false if a server would deny the read.
func scopeFor(name viewproto.Topic, who *acl.Identity) (keyScope, bool) {
	scope := keyScope{Topic: name}
	if name.Kind == viewproto.Key {
		return scope, who.May(aclrules.Key, name.Name, aclrules.Read)
	}
	filter, err := acl.FilterKeys(who, name.Name)
	scope.rules = filter.Fingerprint()
	return scope, err == nil
}

// A keyTopic holds the newest version of a scope.
type keyTopic struct {
	scope keyScope
	// filter applies the scope's rules, and unreadable is what it hides. Both are zero without rules.
	filter     acl.KeyFilter
	unreadable []kv.KeyRange

	// These are guarded by keyRouter.mu.
	version keyVersion
	feeds   map[*keyFeed]struct{}
}

// A keyVersion is the state of a topic at one index. It is zero once the topic has exceeded a limit.
type keyVersion struct {
	content *keyContent
	index   uint64
	hidden  bool // a key exists that the rules hide
}

func (v keyVersion) memory() int {
	if v.content == nil {
		return 0
	}
	return v.content.list.Memory()
}

func newKeyTopic(scope keyScope, who *acl.Identity) *keyTopic {
	t := &keyTopic{scope: scope, feeds: map[*keyFeed]struct{}{}, version: keyVersion{content: &keyContent{list: viewproto.NoKeys}}}
	if scope.rules != "" {
		t.filter, _ = acl.FilterKeys(who, scope.Name) // scopeFor has authorized the list
		t.unreadable = who.HiddenKeys(scope.Name, math.MaxInt)
	}
	return t
}

// fitsIn reports whether the topic would need at most room bytes. That is far cheaper than loading it, which hashes its values.
func (t *keyTopic) fitsIn(keys kv.Keyspace, room int) bool {
	for c := range t.changes(keys, 0) {
		if t.scope.Kind == viewproto.Names {
			c.Value = nil
		}
		if c.Kind == kv.Written && t.filter.Allows(c.Key) {
			room -= viewproto.KeyMemory(c.Entry)
		}
		if room < 0 {
			return false
		}
	}
	return true
}

// next returns the topic's version in a state. since is the position at which the present one was current, or 0.
func (t *keyTopic) next(keys kv.Keyspace, since uint64) keyVersion {
	var edits []viewproto.KeyEdit
	content := t.version.content
	for c := range t.changes(keys, since) {
		switch {
		case c.Kind == kv.PrefixDeleted:
			edits = appendDeletions(edits, content.list, c.Key)
		case c.Kind == kv.KeyDeleted:
			edits = append(edits, viewproto.KeyEdit{Key: c.Key})
		case !t.filter.Allows(c.Key):
		case t.scope.Kind == viewproto.Names:
			edits = append(edits, viewproto.KeyEdit{Key: c.Key, Value: viewproto.NewKeyItem(kv.Entry{Key: c.Key})})
		default:
			edits = append(edits, viewproto.KeyEdit{Key: c.Key, Value: viewproto.NewKeyItem(c.Entry)})
		}
	}
	list := content.list.With(edits)
	if list.Bytes > viewproto.MaxKeyListBytes {
		return keyVersion{}
	}
	if list != content.list {
		content = &keyContent{list: list}
	}
	return keyVersion{content: content, index: t.index(keys), hidden: t.hides(keys)}
}

// changes returns the topic's changes since a position. If they are unknown, as after a restore, it replaces all keys.
func (t *keyTopic) changes(keys kv.Keyspace, since uint64) iter.Seq[kv.Change] {
	name := t.scope.Name
	var entries iter.Seq[kv.Entry]
	switch {
	case t.scope.Kind == viewproto.Key:
		entries = slices.Values(keys.Get(name).Entries)
	case keys.HasChangesUnder(name, since):
		return keys.Changes(name, since)
	default:
		entries = keys.Entries(name, "")
	}
	return func(yield func(kv.Change) bool) {
		if yield(kv.Change{Entry: kv.Entry{Key: name}, Kind: kv.PrefixDeleted}) {
			entries(func(e kv.Entry) bool { return yield(kv.Change{Entry: e}) })
		}
	}
}

func appendDeletions(edits []viewproto.KeyEdit, list *viewproto.KeyList, prefix string) []viewproto.KeyEdit {
	for key := range list.Items.From(prefix) {
		if !strings.HasPrefix(key, prefix) {
			break
		}
		edits = append(edits, viewproto.KeyEdit{Key: key})
	}
	return edits
}

func (t *keyTopic) index(keys kv.Keyspace) uint64 {
	if t.scope.Kind == viewproto.Key {
		return keys.Get(t.scope.Name).Index
	}
	return keys.Index(t.scope.Name)
}

// hides reports whether the prefix has an unreadable key. It visits only the first key from the start of each range.
func (t *keyTopic) hides(keys kv.Keyspace) bool {
	return slices.ContainsFunc(t.unreadable, func(r kv.KeyRange) bool {
		for e := range keys.Entries(t.scope.Name, r.From) {
			return !t.filter.Allows(e.Key)
		}
		return false
	})
}

// A keyContent is a list with the deltas that lead to it.
type keyContent struct {
	list *viewproto.KeyList

	mu struct {
		sync.Mutex
		// deltas are weak, because each is a copy of values and is needed only while connections send it.
		deltas []weak.Pointer[keyDelta]
	}
}

type keyDelta struct {
	from    viewproto.Digest
	encoded []byte
}

// deltaFrom returns a delta, which other callers share at least as long as the pointer is reachable.
func (c *keyContent) deltaFrom(old *viewproto.KeyList) *keyDelta {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, known := range c.mu.deltas {
		if d := known.Value(); d != nil && d.from == old.Digest {
			return d
		}
	}
	d := &keyDelta{from: old.Digest, encoded: viewproto.DiffKeys(old, c.list)}
	if len(c.mu.deltas) == maxDeltas {
		c.mu.deltas = slices.Delete(c.mu.deltas, 0, 1)
	}
	c.mu.deltas = append(c.mu.deltas, weak.Make(d))
	return d
}
