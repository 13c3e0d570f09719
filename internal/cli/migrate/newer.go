// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"context"
	"slices"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// Consul accepts the copy of a way back only once its fence is lifted, and then accepts every other client too. By then Holdfast
// has stopped accepting writes, so whatever such a client writes is newer than Holdfast's version, and must stay.

// changedInConsul is the reason in Report.Kept.
const changedInConsul = "a client has changed it in Consul after the switch"

// newerKeys finds the keys that clients have changed in Consul since the switch, and makes each write of the copy depend on the
// key's last known version. It is safe for concurrent use.
//
// The first listing of the keys is compared with the receipt of the switch, and each later one with its predecessor. A changed index
// alone is no evidence for a lock: Consul releases or deletes it when its session ends, even while fenced, and so do stand-ins.
type newerKeys struct {
	consul *consul
	// receipt is nil if the switch has recorded no index.
	receipt *migrateproto.Receipt

	mu struct {
		sync.Mutex
		keys map[string]knownKey
		// listings counts the calls of beginListing, and compared means that one of them was complete.
		listings int
		compared bool
		refused  []refusedWrite
	}
}

type knownKey struct {
	keyVersion
	// digest is the content in the last listing, and own what the copy has sent.
	digest, own migrateproto.Digest
	listing     int // the last one that had the key
	exists      bool
	isLock      bool
	newer       bool
}

// A refusedWrite is one whose key no longer had the expected version.
type refusedWrite struct {
	name             string
	creates, deletes bool
}

func newNewerKeys(c *consul, receipt *migrateproto.Receipt) *newerKeys {
	n := &newerKeys{consul: c}
	if receipt != nil && receipt.Index > 0 {
		n.receipt = receipt
	}
	n.mu.keys = map[string]knownKey{}
	return n
}

// afterSwitch reports whether an index of Consul is later than the switch.
func (n *newerKeys) afterSwitch(index uint64) bool {
	return n.receipt != nil && index > n.receipt.Index
}

// beginListing precedes the calls of observe for all keys of Consul, and endListing follows them.
func (n *newerKeys) beginListing() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.listings++
}

func (n *newerKeys) observe(k *migrateproto.Key, digest migrateproto.Digest) {
	n.mu.Lock()
	defer n.mu.Unlock()
	name := string(k.Name)
	known := n.mu.keys[name]
	known.isLock = known.isLock || k.Session != "" || k.LockIndex > 0
	changed := false
	switch {
	case !n.mu.compared:
		changed = n.afterSwitch(k.ModifyIndex) && !known.isLock && !n.receipt.WasLocked(name)
	case k.ModifyIndex == known.index, digest == known.own:
	case !known.isLock:
		changed = true
	case known.exists:
		changed = digest != known.digest
	default: // HoldLocks creates a missing key empty
		changed = len(k.Value) > 0 || k.Flags != 0
	}
	known.newer = known.newer || changed
	known.keyVersion = keyVersion{k.ModifyIndex, k.Session}
	known.digest, known.listing, known.exists = digest, n.mu.listings, true
	n.mu.keys[name] = known
}

// endListing finds the keys that were deleted. tombstones has the index of each deletion that Consul remembers, if that is known.
func (n *newerKeys) endListing(tombstones map[string]uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for name, known := range n.mu.keys {
		if known.exists && known.listing != n.mu.listings {
			known.newer = known.newer || !known.isLock
			known.keyVersion, known.exists = keyVersion{}, false
			n.mu.keys[name] = known
		}
	}
	for name, index := range tombstones {
		if _, listed := n.mu.keys[name]; !listed && n.afterSwitch(index) && !n.receipt.WasLocked(name) {
			n.mu.keys[name] = knownKey{newer: true}
		}
	}
	n.mu.compared = true
}

// keeps reports whether Consul's state of a key must stay. isLock means that Holdfast's version is or was locked, so that the end
// of a stand-in may have deleted it.
func (n *newerKeys) keeps(name string, isLock bool) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	known := n.mu.keys[name]
	return known.newer && (known.exists || !isLock)
}

func (n *newerKeys) versionOf(name string) keyVersion {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.keys[name].keyVersion
}

// write changes the keys that are as they were last listed, and records the others for takeRefused.
func (n *newerKeys) write(ctx context.Context, changes *migrateproto.Changes) error {
	n.update(changes.Keys, func(k *migrateproto.Key, known *knownKey) { known.own = k.Digest() })
	refused, err := n.consul.swapKeys(ctx, changes, n.versionOf)
	if err != nil {
		return err
	}
	n.update(changes.Keys, func(k *migrateproto.Key, known *knownKey) {
		known.exists = known.exists || !slices.Contains(refused, string(k.Name))
	})
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, name := range refused {
		deletes := slices.ContainsFunc(changes.DeleteKeys, func(key []byte) bool { return string(key) == name })
		n.mu.refused = append(n.mu.refused, refusedWrite{name: name, creates: n.mu.keys[name].index == 0, deletes: deletes})
	}
	return nil
}

func (n *newerKeys) update(keys []migrateproto.Key, change func(*migrateproto.Key, *knownKey)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i := range keys {
		known := n.mu.keys[string(keys[i].Name)]
		change(&keys[i], &known)
		n.mu.keys[string(keys[i].Name)] = known
	}
}

// takeRefused returns the writes that were refused since the last call.
func (n *newerKeys) takeRefused() []refusedWrite {
	n.mu.Lock()
	defer n.mu.Unlock()
	refused := n.mu.refused
	n.mu.refused = nil
	return refused
}

// conditional is Consul as the Target of a way back.
type conditional struct {
	Target
	keys *newerKeys
}

// Apply implements Target.
func (c conditional) Apply(ctx context.Context, changes *migrateproto.Changes) error {
	if err := c.keys.write(ctx, changes); err != nil {
		return err
	}
	others := *changes
	others.Keys, others.DeleteKeys = nil, nil
	return c.Target.Apply(ctx, &others)
}

// subtract removes writes that were counted before Consul refused them.
func (f *findings) subtract(refused []refusedWrite) {
	count, undeleted := f.count(migrateproto.KindKey), map[string]bool{}
	for _, w := range refused {
		switch {
		case w.deletes:
			count.Delete--
			undeleted[w.name] = true
		case w.creates:
			count.Create--
		default:
			count.Update--
		}
	}
	f.deleted = slices.DeleteFunc(f.deleted, func(i Item) bool { return i.Kind == migrateproto.KindKey && undeleted[i.Name] })
}

// isNewer reports whether a client has changed the target's version of an object since the switch. old is that version, or nil.
// Consul has no conditional writes of objects, so this is as of the read that precedes each pass.
func (r *runner) isNewer(o, old *migrateproto.Object) bool {
	switch {
	case r.newer == nil:
		return false
	case old == nil: // other objects also disappear with those that the copy deletes
		return r.tokens[o.Folded()]
	}
	alias, _ := aliasOf(old)
	return r.newer.afterSwitch(old.ModifyIndex) && !r.written[old.Folded()] && !r.written[alias]
}

// rememberTokens records the target's tokens that the copy will not remove, so that it brings back none that a client deletes.
func (r *runner) rememberTokens(target objects, plan *objectPlan) {
	for i := range target {
		if o := &target[i]; o.Token != nil && o.Token.AuthMethod == "" {
			r.tokens[o.Folded()] = true
		}
	}
	for _, ref := range plan.delete {
		delete(r.tokens, ref.Folded())
	}
}
