// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/sync/errgroup"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// keyState is what is known of a key of the target.
type keyState struct {
	digest migrateproto.Digest
	size   int64  // as the quota counts it
	index  uint64 // a lower bound of its ModifyIndex
	copied bool   // the migration may overwrite or delete it without further consent
	seen   uint64 // the last pass in which the source had it
	origin provenance
}

// loadKeys reads the keys of the target.
func (r *runner) loadKeys(ctx context.Context) error {
	keys, unstorable := map[string]keyState{}, map[string]string{}
	if r.newer != nil {
		r.newer.beginListing()
	}
	err := r.target.Keys(ctx, func(k *migrateproto.Key) error {
		name := string(k.Name)
		if k.Unsupported != "" {
			unstorable[name] = k.Unsupported
			return nil
		}
		digest := k.Digest()
		if r.newer != nil {
			r.newer.observe(k, digest)
		}
		keys[name] = keyState{
			digest: digest, size: keyBytes(k), index: k.ModifyIndex, origin: r.originOf(k),
			copied: r.keys[name].copied || r.pending != nil && k.ModifyIndex > r.pending.KeyIndex,
		}
		return nil
	})
	if err != nil {
		return err
	}
	if r.newer != nil {
		r.newer.endListing(r.newer.consul.tombstones())
	}
	r.keys, r.unstorable, r.keyIndex = keys, unstorable, 0
	return nil
}

// originOf returns the provenance of a key of the target. In a move, its index does not show that a client has written it, so
// isNewerKey decides that.
func (r *runner) originOf(k *migrateproto.Key) provenance {
	origin := r.history.ofKey(k)
	if r.newer != nil && origin == newer {
		return received
	}
	return origin
}

// isNewerKey reports whether a client has changed a key of the target since the switch of a move.
func (r *runner) isNewerKey(name string, isLock bool) bool {
	return r.newer != nil && r.newer.keeps(name, isLock)
}

// checksum returns the checksum of the keys that the target should have.
func (r *runner) checksum() (sum migrateproto.Checksum) {
	for _, s := range r.keys {
		sum.Add(s.digest)
	}
	return sum
}

// keyPass compares the keys of the source with the runner's, and writes the differences unless out is nil.
type keyPass struct {
	findings
	r      *runner
	out    *keyWriter
	locked []*migrateproto.Key // locked keys, which finish handles once the sessions are known
	locks  []Lock
	freed  [][]byte  // the keys that were locked once, and are not now; only in a move
	report time.Time // when progress was last reported
	// prefixGrowth is the part of growth under each prefix that has a quota in the target.
	prefixGrowth map[string]int64
}

const progressInterval = 2 * time.Second

func (p *keyPass) visit(k *migrateproto.Key) error {
	if k.Session != "" {
		p.locked = append(p.locked, k)
		return nil
	}
	if k.LockIndex > 0 && p.r.moving {
		p.freed = append(p.freed, k.Name)
	}
	if c := p.count(migrateproto.KindKey); c.Total > 0 && c.Total%1000 == 0 && time.Since(p.report) > progressInterval {
		p.report = time.Now()
		p.r.progress("Read %d keys, of which %d differ", c.Total, c.Create+c.Update)
	}
	return p.compare(k)
}

func (p *keyPass) compare(k *migrateproto.Key) error {
	r, name, count := p.r, string(k.Name), p.count(migrateproto.KindKey)
	state, exists := r.keys[name]
	state.seen = r.passes
	switch {
	case k.Unsupported != "":
	case r.to.Product == Consul && !utf8.Valid(k.Name):
		k.Unsupported = "its name is not valid UTF-8"
	case !exists && r.unstorable[name] != "":
		k.Unsupported = wouldOverwrite(r.unstorable[name])
	case state.origin == skipped && !state.copied && state.digest != k.Digest():
		k.Unsupported = wouldOverwrite(skipped.reason())
	}
	if k.Unsupported != "" {
		p.unsupported, p.skipped = append(p.unsupported, Item{migrateproto.KindKey, name, k.Unsupported}), append(p.skipped, migrateproto.KeyRef(name))
		if exists && !state.copied { // keep only a key that the target had itself; prune deletes an outdated copy
			r.keys[name] = state
		}
		return nil
	}
	count.Total++
	digest, write := k.Digest(), true
	state.copied = state.copied || !exists || r.Overwrite
	switch {
	case (!exists || state.digest != digest) && r.isNewerKey(name, k.Session != "" || k.LockIndex > 0):
		p.keep(Item{migrateproto.KindKey, name, changedInConsul})
		write = false
	case !exists:
		count.Create++
	case state.digest == digest: // same value: rewrite the key only if its index is below the source's
		write = r.pending != nil && state.copied && state.index < k.ModifyIndex
	case state.copied:
		count.Update++
	default:
		p.conflicts, write = append(p.conflicts, Item{migrateproto.KindKey, name, "the target has another value"}), false
	}
	if write {
		p.grow(name, keyBytes(k)-state.size)
	}
	if write && p.out != nil {
		state.digest, state.size, state.index = digest, keyBytes(k), k.ModifyIndex
		r.keys[name] = state
		return p.out.put(k)
	}
	if exists {
		r.keys[name] = state
	}
	return nil
}

// grow records that writing a key adds bytes to the target.
func (p *keyPass) grow(name string, bytes int64) {
	p.growth += bytes
	for _, q := range p.r.to.PrefixQuotas {
		if strings.HasPrefix(name, q.Prefix) {
			p.prefixGrowth[q.Prefix] += bytes
		}
	}
}

// finish handles the locked keys, as if their sessions had ended unless those move too, and the keys that only the target has.
func (p *keyPass) finish(sessions []api.Session) error {
	byID := make(map[string]api.Session, len(sessions))
	for _, s := range sessions {
		byID[s.ID] = s
	}
	for _, k := range p.locked {
		s, alive := byID[k.Session] // a missing session means that the key has changed since it was read
		lock := Lock{Key: string(k.Name), Session: k.Session, SessionName: s.Name, Node: s.Node, Copied: alive && s.Behavior != "delete"}
		if p.r.moving {
			lock.Copied = true
			k.LockIndex = max(k.LockIndex, 1) - 1 // the copy of the session locks the key again
		}
		if p.locks = append(p.locks, lock); !lock.Copied {
			p.skipped = append(p.skipped, migrateproto.KeyRef(lock.Key))
		} else if err := p.compare(k); err != nil {
			return err
		}
	}
	return p.prune()
}

// prune handles the keys that only the target has.
func (p *keyPass) prune() error {
	r := p.r
	var surplus []string
	for name, state := range r.keys {
		switch {
		case state.seen == r.passes:
		case state.copied || r.Prune:
			surplus = append(surplus, name)
		default:
			p.count(migrateproto.KindKey).Keep++
		}
	}
	slices.Sort(surplus)
	for _, name := range surplus {
		switch state := r.keys[name]; {
		case r.isNewerKey(name, false):
			p.keep(Item{migrateproto.KindKey, name, changedInConsul})
		case !state.copied && state.origin != received:
			p.keep(Item{migrateproto.KindKey, name, state.origin.reason()})
		case !state.copied && r.from.Product == Consul && !utf8.ValidString(name):
			p.keep(Item{migrateproto.KindKey, name, "its name is not valid UTF-8, so Consul's list cannot show it"})
		default:
			if p.remove(Item{migrateproto.KindKey, name, sourceLacksIt}); p.out == nil {
				continue
			}
			delete(r.keys, name)
			if err := p.out.delete(name); err != nil {
				return err
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.unstorable)) {
		if r.Prune {
			p.keep(Item{migrateproto.KindKey, name, r.unstorable[name]})
		} else {
			p.count(migrateproto.KindKey).Keep++
		}
	}
	return nil
}

// keyWriter writes keys in concurrent batches. No key may be given twice.
type keyWriter struct {
	ctx    context.Context
	group  *errgroup.Group
	target Target
	batch  migrateproto.Changes
	bytes  int
}

func newKeyWriter(ctx context.Context, t Target, run uint64) *keyWriter {
	w := &keyWriter{target: t, batch: migrateproto.Changes{Run: run}}
	w.group, w.ctx = errgroup.WithContext(ctx)
	w.group.SetLimit(concurrency)
	return w
}

func (w *keyWriter) put(k *migrateproto.Key) error {
	w.batch.Keys = append(w.batch.Keys, migrateproto.Key{Name: k.Name, Value: k.Value, Flags: k.Flags, LockIndex: k.LockIndex, ModifyIndex: k.ModifyIndex})
	return w.added(len(k.Name) + len(k.Value))
}

func (w *keyWriter) delete(name string) error {
	w.batch.DeleteKeys = append(w.batch.DeleteKeys, []byte(name))
	return w.added(len(name))
}

func (w *keyWriter) added(bytes int) error {
	if w.bytes += bytes; w.bytes >= batchBytes || len(w.batch.Keys)+len(w.batch.DeleteKeys) >= batchItems {
		w.flush()
	}
	return w.ctx.Err()
}

func (w *keyWriter) flush() {
	if batch := w.batch; w.bytes > 0 {
		w.group.Go(func() error { return w.target.Apply(w.ctx, &batch) })
	}
	w.batch, w.bytes = migrateproto.Changes{Run: w.batch.Run}, 0
}

// close writes the rest and waits. It returns the first error of a write, or else err.
func (w *keyWriter) close(err error) error {
	w.flush()
	return cmp.Or(w.group.Wait(), err)
}

// writeObjects applies a plan.
func writeObjects(ctx context.Context, t Target, run uint64, p *objectPlan) error {
	for refs := range slices.Chunk(p.delete, batchItems) {
		if err := t.Apply(ctx, &migrateproto.Changes{Run: run, DeleteObjects: refs}); err != nil {
			return err
		}
	}
	for _, batch := range batches(p.put) {
		if err := t.Apply(ctx, &migrateproto.Changes{Run: run, Objects: batch}); err != nil {
			return err
		}
	}
	return writeWithdrawals(ctx, t, run, p.withdrawals)
}
