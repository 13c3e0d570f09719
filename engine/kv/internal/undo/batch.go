// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package undo

import (
	"iter"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
)

// A Batch is what one command has replaced in many keys. It is built in advance, and enters the log as one record, whatever its
// size. Readers see a record for each key. The zero value is empty.
type Batch struct {
	// An item's Modify is 0 if the key did not exist, and its Lock is 1 if the command has deleted the key.
	keys btree.Tree
}

// Add copies the version of a key, which has only its Key if it does not exist.
func (b *Batch) Add(v Version, deleted bool) {
	it := btree.Item{Key: v.Key, Value: v.Value, Flags: v.Flags, Modify: v.Modify}
	if deleted {
		it.Lock = 1
	}
	b.keys.Put(it)
}

// Remove removes the keys of a span, and does not affect earlier copies of the batch.
func (b *Batch) Remove(span Span) {
	b.keys.Freeze()
	if span.Prefix {
		b.keys.DeletePrefix([]byte(span.Key))
	} else {
		b.keys.Delete([]byte(span.Key))
	}
}

// Has reports whether the batch has a key with a prefix.
func (b *Batch) Has(prefix string) bool { return b.keys.BytesUnder([]byte(prefix)) > 0 }

// ItemBytes returns the sum of btree.ItemBytes over the versions.
func (b *Batch) ItemBytes() int64 { return b.keys.BytesUnder(nil) }

// BatchBytes returns the size of a batch, given its ItemBytes.
func BatchBytes(items int64) int64 { return items + items/4 }

// batched reports whether the record of an action has a Batch.
func (a Action) batched() bool { return a >= RestoreWrites }

// in returns the record itself if it touches a span, or the records for which its batch stands.
func (r *Record) in(span Span) iter.Seq[*Record] {
	return func(yield func(*Record) bool) {
		switch {
		case !r.touches(span):
		case r.Action.batched() && !r.Sweep.Omitted:
			r.expand(span, yield)
		default:
			yield(r)
		}
	}
}

func (r *Record) expand(span Span, yield func(*Record) bool) {
	var seq uint32
	for it := range r.Sweep.Batch.keys.Under([]byte(span.Key)) {
		one := &Record{
			Version: Version{Key: it.Key, Value: it.Value, Flags: it.Flags, Modify: it.Modify}, Existed: it.Modify > 0,
			Action: RestoreSet, Seq: seq, Time: r.Time, Index: r.Index, Author: r.Author,
		}
		if it.Lock > 0 {
			one.Action = RestoreDelete
		}
		if !span.Has(it.Key) || !yield(one) {
			return
		}
		seq++
	}
}
