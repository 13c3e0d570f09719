// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package viewproto

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	// MaxKeyListBytes limits KeyList.Bytes.
	MaxKeyListBytes = 8 << 20
	// keyBytes is what a key counts besides its name and its value, as in kv.StateMachine.PrefixBytes.
	keyBytes = 64
	// keyItemBytes is the memory that a key needs beyond that.
	keyItemBytes = 128
)

// A KeyItem is an entry with its hash. It is immutable.
type KeyItem struct {
	kv.Entry

	hash [sha256.Size]byte
}

// NewKeyItem retains the entry's value, so a server shares it with the state machine.
func NewKeyItem(e kv.Entry) *KeyItem {
	item := &KeyItem{Entry: e}
	h := sha256.New()
	h.Write(item.appendHead(make([]byte, 0, 128)))
	h.Write(e.Value)
	h.Sum(item.hash[:0])
	return item
}

// A KeyEdit writes a key, or deletes it if its Value is nil.
type KeyEdit = sorted.Entry[*KeyItem]

// A KeyList is a sorted set of keys. It is immutable, and shares unchanged pages with its successors.
type KeyList struct {
	Items  sorted.Map[*KeyItem]
	Digest Digest
	Bytes  int

	// sum is that of the items' hashes, so a change updates the digest without visiting the other items.
	sum [sha256.Size]byte
}

// NoKeys is the list without keys. Its digest differs from that of Empty.
var NoKeys = new(KeyList).sealed()

func (l *KeyList) sealed() *KeyList {
	hash := sha256.Sum256(append([]byte("keys"), l.sum[:]...))
	l.Digest = Digest(hash[:])
	return l
}

// Memory estimates the bytes that the list retains.
func (l *KeyList) Memory() int { return l.Bytes + keyItemBytes*l.Items.Len() }

// KeyMemory returns what an entry adds to KeyList.Memory.
func KeyMemory(e kv.Entry) int { return len(e.Key) + len(e.Value) + keyBytes + keyItemBytes }

// With returns the list after some edits, of which the last for a key counts. It returns l if they change nothing, and
// overwrites the slice.
func (l *KeyList) With(edits []KeyEdit) *KeyList {
	for i, edit := range edits {
		if old := l.Items.Get(edit.Key); sameKey(old, edit.Value) {
			edits[i].Value = old
		}
	}
	next := *l
	next.Items = l.Items.With(edits)
	if next.Items.Same(l.Items) {
		return l
	}
	for change := range sorted.Diff(l.Items, next.Items) {
		next.count(change.Old, -1)
		next.count(change.New, 1)
	}
	return next.sealed()
}

func sameKey(a, b *KeyItem) bool { return a != nil && b != nil && a.hash == b.hash }

// count adds an item, which may be nil, to the size and the sum, or subtracts it.
func (l *KeyList) count(item *KeyItem, sign int) {
	if item == nil {
		return
	}
	l.Bytes += sign * (len(item.Key) + len(item.Value) + keyBytes)
	carry := 0
	for i, b := range item.hash {
		carry += int(l.sum[i]) + sign*int(b)
		l.sum[i] = byte(carry)
		carry >>= 8
	}
}

// A delta of keys has the same formats as one of instances. Its numbers are uvarints, and its steps are:
//
//	0 │ str key
//	1 │ str key │ str session │ flags │ lock index │ create index │ modify index │ str value
const (
	stepDeleteKey = 0
	stepWriteKey  = 1
)

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// appendHead appends the step that writes the item, up to the bytes of its value.
func (i *KeyItem) appendHead(b []byte) []byte {
	b = append(b, stepWriteKey)
	b = appendString(b, i.Key)
	b = appendString(b, i.Session)
	for _, n := range []uint64{i.Flags, i.LockIndex, i.CreateIndex, i.ModifyIndex, uint64(len(i.Value))} {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

// DiffKeys returns the delta that turns one list into another.
func DiffKeys(from, to *KeyList) []byte {
	b := []byte{formatPlain}
	for change := range sorted.Diff(from.Items, to.Items) {
		if change.New == nil {
			b = appendString(append(b, stepDeleteKey), change.Key)
		} else {
			b = append(change.New.appendHead(b), change.New.Value...)
		}
	}
	if len(b) < deflateBytes {
		return b
	}
	return deflate(b[1:])
}

// ApplyKeys returns the list that a delta turns from into. It does not retain the delta, so a deleted value is released.
func ApplyKeys(from *KeyList, delta []byte) (*KeyList, error) {
	steps, err := stepsOf(delta)
	if err != nil {
		return nil, err
	}
	r := keyReader{rest: steps}
	var edits []KeyEdit
	for len(r.rest) > 0 {
		edits = append(edits, r.edit())
		if r.failed || len(edits) > 2*MaxKeyListBytes/keyBytes { // enough to replace every key of the longest list
			return nil, errSteps
		}
	}
	l := from.With(edits)
	if l.Bytes > MaxKeyListBytes {
		return nil, fmt.Errorf("%w: a list of keys has %d bytes", ErrMalformed, l.Bytes)
	}
	return l, nil
}

// A keyReader decodes the steps of a delta.
type keyReader struct {
	rest   []byte
	failed bool
}

func (r *keyReader) edit() KeyEdit {
	step := r.number()
	e := kv.Entry{Key: string(r.bytes())}
	if step != stepWriteKey {
		r.failed = r.failed || step != stepDeleteKey
		return KeyEdit{Key: e.Key}
	}
	e.Session = string(r.bytes())
	e.Flags = r.number()
	e.LockIndex = r.number()
	e.CreateIndex = r.number()
	e.ModifyIndex = r.number()
	e.Value = slices.Clone(r.bytes())
	return KeyEdit{Key: e.Key, Value: NewKeyItem(e)}
}

func (r *keyReader) number() uint64 {
	n, size := binary.Uvarint(r.rest)
	if size <= 0 {
		r.failed = true
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

// bytes returns nil for an empty string.
func (r *keyReader) bytes() []byte {
	n := r.number()
	r.failed = r.failed || n > uint64(len(r.rest))
	if r.failed || n == 0 {
		return nil
	}
	b := r.rest[:n]
	r.rest = r.rest[n:]
	return b
}
