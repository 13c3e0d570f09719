// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package viewproto

import (
	"bytes"
	"compress/flate"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A Digest identifies the content of an Item or a List.
type Digest [16]byte

// An Item is an instance with its encoding. It is immutable.
type Item struct {
	kv.Instance
	// Definition is set in the topic Queries, whose instances have only a key (definition.go).
	Definition []byte

	encoded []byte
	digest  Digest
}

// NewItem encodes an instance.
func NewItem(i *kv.Instance) *Item { return itemOf(i, slices.Clone(kv.AppendInstance(nil, i))) }

func itemOf(i *kv.Instance, encoded []byte) *Item {
	sum := sha256.Sum256(encoded)
	return &Item{Instance: *i, encoded: encoded, digest: Digest(sum[:])}
}

// Bytes returns the length of the encoding.
func (i *Item) Bytes() int { return len(i.encoded) }

// A List is a sequence of instances, sorted by their keys. It is immutable, and shares unchanged items with its successors.
type List struct {
	Items  sorted.Map[*Item]
	Digest Digest
	Bytes  int // of the items

	pages sorted.Summary[pageSummary]
}

type pageSummary struct {
	digests []byte
	bytes   int
}

// Empty is the list without instances.
var Empty = new(List).Next(sorted.Map[*Item]{})

// Next returns the list of some items. It visits only the pages that l lacks. The protocol defines the digest as a hash of all
// the items' digests, so it still hashes 16 bytes for each item.
func (l *List) Next(items sorted.Map[*Item]) *List {
	next := &List{Items: items, pages: sorted.Summarize(l.pages, items, summarizePage)}
	h := sha256.New()
	for _, page := range next.pages.Results {
		h.Write(page.digests)
		next.Bytes += page.bytes
	}
	next.Digest = Digest(h.Sum(nil))
	return next
}

func summarizePage(page []sorted.Entry[*Item]) pageSummary {
	s := pageSummary{digests: make([]byte, 0, len(page)*len(Digest{}))}
	for _, e := range page {
		s.digests = append(s.digests, e.Value.digest[:]...)
		s.bytes += e.Value.Bytes()
	}
	return s
}

// Instances returns a slice that belongs to the caller.
func (l *List) Instances() []kv.Instance {
	all := make([]kv.Instance, 0, l.Items.Len())
	for _, item := range l.Items.All() {
		all = append(all, item.Instance)
	}
	return all
}

// A delta is a byte for its format, followed by steps. The steps consume the old list from its start and produce the new
// one; items that remain are dropped. A step starts with the uvarint n<<2 | kind:
//
//	keep    copies n items
//	drop    skips n items
//	insert  is followed by the n bytes of a new item
//	patch   is followed by uvarint prefix │ uvarint suffix │ n bytes, which replace the rest of one item
const (
	stepKeep = iota
	stepDrop
	stepInsert
	stepPatch
)

const (
	formatPlain    = 0
	formatDeflated = 1

	// deflateBytes is the size from which steps are compressed.
	deflateBytes  = 1 << 10
	maxDeltaBytes = 2 * MaxListBytes
)

var deflaters = sync.Pool{New: func() any {
	z, _ := flate.NewWriter(nil, flate.BestSpeed) // the level is valid
	return z
}}

// Diff returns the delta that turns one list into another.
func Diff(from, to *List) []byte {
	b := []byte{formatPlain}
	number := func(n int) { b = binary.AppendUvarint(b, uint64(n)) }
	step := func(kind, n int) { number(n<<2 | kind) }
	consumed := 0 // items of the old list
	keepUntil := func(position int) {
		if position > consumed {
			step(stepKeep, position-consumed)
			consumed = position
		}
	}
	for change := range sorted.Diff(from.Items, to.Items) {
		if change.Old != nil && change.New != nil && change.Old.digest == change.New.digest {
			continue
		}
		keepUntil(change.Position)
		switch item := change.New; {
		case item == nil:
			step(stepDrop, 1)
			consumed++
		case change.Old == nil:
			step(stepInsert, item.Bytes())
			b = append(b, item.encoded...)
		default:
			prefix, suffix := common(change.Old.encoded, item.encoded)
			middle := item.encoded[prefix : item.Bytes()-suffix]
			step(stepPatch, len(middle))
			number(prefix)
			number(suffix)
			b = append(b, middle...)
			consumed++
		}
	}
	keepUntil(from.Items.Len())
	if len(b) < deflateBytes {
		return b
	}
	return deflate(b[1:])
}

// common returns the lengths of the common prefix and suffix, which do not overlap.
func common(a, b []byte) (prefix, suffix int) {
	n := min(len(a), len(b))
	for prefix < n && a[prefix] == b[prefix] {
		prefix++
	}
	for prefix+suffix < n && a[len(a)-1-suffix] == b[len(b)-1-suffix] {
		suffix++
	}
	return prefix, suffix
}

func deflate(steps []byte) []byte {
	out := bytes.NewBuffer([]byte{formatDeflated})
	z, _ := deflaters.Get().(*flate.Writer)
	z.Reset(out)
	_, _ = z.Write(steps) // writing to a buffer does not fail
	_ = z.Close()
	z.Reset(nil)
	deflaters.Put(z)
	return out.Bytes()
}

var errSteps = fmt.Errorf("%w: a delta does not apply to the list", ErrMalformed)

// Apply returns the list that a delta turns from into. It does not retain the delta.
func Apply(from *List, delta []byte) (*List, error) {
	b, err := stepsOf(delta)
	if err != nil {
		return nil, err
	}
	p := patcher{steps: b, old: from.Items.Cursor()}
	for len(p.steps) > 0 {
		if err := p.step(); err != nil {
			return nil, err
		}
	}
	p.drop(p.old.Len())
	l := from.Next(from.Items.With(append(p.removed, p.added...)))
	if l.Bytes > MaxListBytes {
		return nil, fmt.Errorf("%w: a list has %d bytes", ErrMalformed, l.Bytes)
	}
	return l, nil
}

func stepsOf(delta []byte) ([]byte, error) {
	switch {
	case len(delta) == 0 || delta[0] > formatDeflated:
		return nil, fmt.Errorf("%w: a delta has an unknown format", ErrMalformed)
	case delta[0] == formatPlain:
		return delta[1:], nil
	}
	b, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(delta[1:])), maxDeltaBytes+1))
	if err != nil || len(b) > maxDeltaBytes {
		return nil, fmt.Errorf("%w: a delta cannot be decompressed", ErrMalformed)
	}
	return b, nil
}

// A patcher holds what remains of a delta and of the old list, and the changes so far.
type patcher struct {
	steps          []byte
	old            sorted.Cursor[*Item]
	removed, added []sorted.Entry[*Item]
}

// drop removes the next n items, and returns the last of them.
func (p *patcher) drop(n int) (last *Item) {
	for range n {
		last = p.old.Next().Value
		p.removed = append(p.removed, sorted.Entry[*Item]{Key: last.Key})
	}
	return last
}

// number reads a uvarint. It returns -1 if that is missing or exceeds every valid one.
func (p *patcher) number() int {
	n, size := binary.Uvarint(p.steps)
	if size <= 0 || n > 4*maxDeltaBytes {
		return -1
	}
	p.steps = p.steps[size:]
	return int(n)
}

func (p *patcher) step() error {
	head := p.number()
	kind, n := head&3, head>>2
	var before, after []byte
	switch {
	case head < 0, kind <= stepDrop && n > p.old.Len(), kind == stepPatch && p.old.Len() == 0:
		return errSteps
	case kind == stepKeep:
		p.old.Skip(n)
		return nil
	case kind == stepDrop:
		p.drop(n)
		return nil
	case kind == stepPatch:
		was := p.drop(1).encoded
		prefix := p.number()
		suffix := p.number()
		if prefix < 0 || suffix < 0 || prefix+suffix > len(was) {
			return errSteps
		}
		before = was[:prefix]
		after = was[len(was)-suffix:]
	}
	if n > len(p.steps) {
		return errSteps
	}
	item, err := decodeItem(slices.Concat(before, p.steps[:n], after))
	if err != nil {
		return err
	}
	p.steps = p.steps[n:]
	p.added = append(p.added, sorted.Entry[*Item]{Key: item.Key, Value: item})
	return nil
}
