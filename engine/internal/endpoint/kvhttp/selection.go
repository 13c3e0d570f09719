// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"iter"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	// maxPageBytes limits the JSON of a page. It fits the largest entry several times.
	maxPageBytes = 4 << 20
	// maxSharedBytes limits the JSON of any other response that is built in memory.
	maxSharedBytes = 16 << 20
	// entryBytes and nameBytes estimate the JSON of an element without its key and value.
	entryBytes, nameBytes = 112, 3
	// visitCost is the effort of visiting an element without encoding it, in the unit of cpugate.Work.Spend.
	visitCost = 16
	// base64Speed is how many bytes of a value are encoded with one unit of that effort.
	base64Speed = 8
)

// A selection summarizes the elements that a query returns to a token.
type selection struct {
	bytes int  // an estimate of their JSON
	found bool // a readable key matches, before ?locked applies
	// hidden means that the token's rules have removed an element. digest then identifies the remaining ones, so that tokens with
	// different rules share a body if they see the same elements.
	hidden bool
	digest string

	more bool   // a readable element follows the page
	last string // the name of the last element

	tooLarge      bool
	inexpressible bool  // see authz.ReadableKeys.Changes
	err           error // of the work
}

// elements returns the elements of a response, and describes them in s. It stops early if work fails.
func (q *listQuery) elements(work *cpugate.Work, v *authz.ReadableKeys, maxBytes int, s *selection) iter.Seq[kv.Change] {
	return func(yield func(kv.Change) bool) {
		n := 0
		for c := range q.candidates(work, v, s) {
			if s.found = true; q.locked && c.Session == "" {
				continue
			}
			size := len(c.Key) + nameBytes
			if q.Kind == kv.QueryList {
				size += len(c.Value)*4/3 + len(c.Session) + entryBytes
			}
			if s.more = q.limit > 0 && (n == q.limit || s.bytes+size > maxPageBytes); s.more {
				return
			}
			n, s.bytes, s.last = n+1, s.bytes+size, c.Key
			if s.tooLarge = s.bytes > maxBytes; s.tooLarge || !yield(c) {
				return
			}
		}
	}
}

// candidates returns the readable elements without the limits. The changes since index 0 replace the whole prefix.
func (q *listQuery) candidates(work *cpugate.Work, v *authz.ReadableKeys, s *selection) iter.Seq[kv.Change] {
	visit := func() bool {
		s.err = work.Spend(visitCost)
		return s.err == nil
	}
	if q.changes && q.since > 0 {
		return v.Changes(q.since, visit, &s.hidden, &s.inexpressible)
	}
	return func(yield func(kv.Change) bool) {
		if q.changes && !yield(kv.Change{Entry: kv.Entry{Key: q.Key}, Kind: kv.PrefixDeleted}) {
			return
		}
		for e := range v.Entries(q.Separator, q.after, visit, &s.hidden) {
			if !yield(kv.Change{Entry: e}) {
				return
			}
		}
	}
}

// selectFor visits the elements without encoding them.
func (q *listQuery) selectFor(v *authz.ReadableKeys, maxBytes int, work *cpugate.Work) (s selection, _ error) {
	defer work.Done()
	names, name := sha256.New(), []byte(nil)
	for c := range q.elements(work, v, maxBytes, &s) {
		if v.Rules() != "" {
			name = append(binary.AppendUvarint(append(name[:0], byte(c.Kind)), uint64(len(c.Key))), c.Key...)
			_, _ = names.Write(name) // a hash does not fail
		}
	}
	if s.hidden {
		s.digest = string(names.Sum(nil))
	}
	return s, s.err
}

// fits reports whether the elements can be sent from memory.
func (s *selection) fits() bool { return !s.tooLarge && !s.inexpressible }

// An encodedList is a selection without its digest, and its body. That is nil unless the selection fits.
type encodedList struct {
	selection

	body *memo.Body
}

// encode returns the JSON array of the elements. size is its estimated length.
func (q *listQuery) encode(work *cpugate.Work, v *authz.ReadableKeys, size int, p *request.Params) (encodedList, error) {
	defer work.Done()
	if err := work.Spend(size); err != nil { // before the buffer is allocated
		return encodedList{}, err
	}
	var s selection
	b := append(make([]byte, 0, size+2), '[')
	for c := range q.elements(work, v, maxSharedBytes, &s) {
		if err := work.Spend(len(c.Value) / base64Speed); err != nil {
			return encodedList{}, err
		}
		if len(b) > 1 {
			b = append(b, ',')
		}
		switch {
		case q.Kind == kv.QueryKeys:
			b = appendJSONString(b, c.Key)
		case c.Kind == kv.Written:
			b = appendEntry(b, &c.Entry)
		default:
			b = appendDeletion(b, c.Key, c.Kind == kv.PrefixDeleted)
		}
	}
	if s.err != nil || !s.fits() {
		return encodedList{selection: s}, s.err
	}
	b = append(b, ']')
	if s.bytes < size-size/4 { // a body is charged by its length
		b = bytes.Clone(b)
	}
	body, err := request.Format(work, p, memo.NewBody(b))
	return encodedList{s, body}, err
}
