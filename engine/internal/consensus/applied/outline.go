// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package applied

import (
	"encoding/binary"
	"slices"

	"github.com/hashicorp/raft"
)

// maxSpans is how many terms an outline remembers. Their record fits into one block of 4 KiB.
const maxSpans = 127

// A Span is consecutive entries of one term. The term may have more entries on either side.
type Span struct {
	Term, First, Last uint64
	// Elected is the time in the first entry of the term, in Unix milliseconds, or 0 if it is unknown. It distinguishes two
	// elections in one term, which servers that have lost their votes can hold. It is only compared for equality.
	Elected int64
}

// spanOf returns the span of one entry. Raft starts each term with an entry of the type LogNoop.
func spanOf(e *raft.Log) Span {
	s := Span{Term: e.Term, First: e.Index, Last: e.Index}
	if e.Type == raft.LogNoop && !e.AppendedAt.IsZero() {
		s.Elected = e.AppendedAt.UnixMilli()
	}
	return s
}

// rivals reports whether two spans come from different elections in the same term.
func (s Span) rivals(o Span) bool {
	return s.Term == o.Term && s.Elected != 0 && o.Elected != 0 && s.Elected != o.Elected
}

// contradicts reports whether no log can contain both spans. The terms in a log never decrease.
func (s Span) contradicts(o Span) bool {
	return s.rivals(o) || s.Term < o.Term && s.Last >= o.First || o.Term < s.Term && o.Last >= s.First
}

// An Outline is what is known about the terms of a log, including its compacted part. It may have gaps.
//
// Invariant: terms and indexes increase from span to span.
type Outline []Span

// end returns the last known index, or 0.
func (o Outline) end() uint64 {
	if len(o) == 0 {
		return 0
	}
	return o[len(o)-1].Last
}

// truncate removes what follows an index. It modifies o.
func (o Outline) truncate(last uint64) Outline {
	for len(o) > 0 && o[len(o)-1].First > last {
		o = o[:len(o)-1]
	}
	if o.end() > last {
		o[len(o)-1].Last = last
	}
	return o
}

// through returns a copy that ends at or before an index.
func (o Outline) through(last uint64) Outline { return slices.Clone(o).truncate(last) }

// newest returns at most n spans from the end.
func (o Outline) newest(n int) Outline { return o[max(0, len(o)-n):] }

// extend adds the parts of spans that lie beyond the end. It ignores a span that cannot follow, and modifies o.
func (o Outline) extend(spans ...Span) Outline {
	for _, s := range spans {
		n := len(o) - 1
		switch {
		case s.Term == 0, s.Last <= o.end(), n >= 0 && o[n].contradicts(s):
		case n >= 0 && o[n].Term == s.Term:
			o[n].Last = s.Last
		default:
			o = append(o, s)
		}
	}
	return o.newest(maxSpans)
}

// contradicts reports whether another log lacks an entry of this one up to an index. Entries of rival elections count at any
// index, because raft takes them for the same entries, and would never replace them.
func (o Outline) contradicts(other Outline, through uint64) bool {
	for _, s := range o {
		differs := s.rivals
		if s.First <= through {
			s.Last = min(s.Last, through)
			differs = s.contradicts
		}
		if slices.ContainsFunc(other, differs) {
			return true
		}
	}
	return false
}

// shared returns the index up to which two logs are known to be equal, or 0.
func (o Outline) shared(other Outline) (index uint64) {
	for _, s := range o {
		for _, t := range other {
			if s.Term == t.Term && !s.rivals(t) {
				index = max(index, min(s.Last, t.Last))
			}
		}
	}
	return index
}

// An outline is encoded as its spans, the newest first. All fields are little-endian:
//
//	0      8       16     24        32
//	┌──────┬───────┬──────┬─────────┐
//	│ term │ first │ last │ elected │ …
//	└──────┴───────┴──────┴─────────┘
const spanBytes = 32

func (o Outline) appendTo(b []byte) []byte {
	for _, s := range slices.Backward(o) {
		for _, n := range []uint64{s.Term, s.First, s.Last, uint64(s.Elected)} {
			b = binary.LittleEndian.AppendUint64(b, n)
		}
	}
	return b
}

// decodeOutline returns nil unless b is a valid outline.
func decodeOutline(b []byte) (o Outline) {
	if len(b)%spanBytes != 0 || len(b) > maxSpans*spanBytes {
		return nil
	}
	number := binary.LittleEndian.Uint64
	var previous Span
	for at := len(b) - spanBytes; at >= 0; at -= spanBytes {
		s := Span{Term: number(b[at:]), First: number(b[at+8:]), Last: number(b[at+16:]), Elected: int64(number(b[at+24:]))}
		if s.Term <= previous.Term || s.First <= previous.Last || s.Last < s.First {
			return nil
		}
		o = append(o, s)
		previous = s
	}
	return o
}
