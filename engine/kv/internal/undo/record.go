// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package undo

import (
	"bytes"
	"cmp"
	"sort"
	"strings"
)

// A Span is one key, or all keys with a prefix.
type Span struct {
	Key    string
	Prefix bool
}

// Has reports whether a key is in the span.
func (s Span) Has(key []byte) bool {
	if s.Prefix && len(key) > len(s.Key) {
		key = key[:len(s.Key)]
	}
	return string(key) == s.Key
}

// Contains reports whether every key of o is in s.
func (s Span) Contains(o Span) bool {
	return s == o || s.Prefix && strings.HasPrefix(o.Key, s.Key)
}

func (s Span) overlaps(o Span) bool { return s.Contains(o) || o.Contains(s) }

// Narrower returns the keys that two overlapping spans share.
func (s Span) Narrower(o Span) Span {
	if s.Contains(o) {
		return o
	}
	return s
}

// An Action is what changed a key. The values are on disk: never renumber one.
type Action byte

// The actions.
const (
	Set            Action = 1
	Lock           Action = 2
	Unlock         Action = 3
	SessionRelease Action = 4 // the session that held the key has ended
	RestoreSet     Action = 5

	Delete        Action = 6
	SessionDelete Action = 7
	RestoreDelete Action = 8

	DeleteTree Action = 9
	Switch     Action = 10 // a snapshot has replaced all keys

	// These are restores of many keys, with one record for all (batch.go).
	RestoreWrites Action = 11
	RestoreMany   Action = 12 // it may have deleted keys
)

// Deletes reports whether the action removes keys.
func (a Action) Deletes() bool { return a >= Delete && a != RestoreWrites }

// sweeps reports whether the action applies to a prefix.
func (a Action) sweeps() bool { return a >= DeleteTree }

// A Version is a key as it was before a change. Key and Value are shared with the tree that had the key.
type Version struct {
	Key, Value    []byte
	Flags, Modify uint64
	Locked        bool
}

// A Record is one change, with what it replaced. It is immutable once it is in a Log.
type Record struct {
	// Version has only the Key, unless Existed is set. The Key of a sweep is its prefix.
	Version
	Existed bool
	Action  Action
	// Seq orders the records of one command, which share their Time and Index.
	Seq         uint32
	Time, Index uint64
	Author      *Author
	Sweep       *Sweep // for the actions that apply to a prefix
}

// A Sweep is the whole content of a prefix before it was removed. It therefore gives the state of the prefix from Since until
// its own time, whatever other records are lost.
type Sweep struct {
	// Since is no earlier than the previous change under the prefix.
	Since uint64
	// Omitted means that the keys did not fit. Otherwise Keys has them in order.
	Omitted bool
	Keys    []Version
	// Batch replaces Keys for RestoreWrites and RestoreMany. It does not give the state of the whole prefix.
	Batch Batch

	bytes int64 // of Keys
}

// In returns the keys of a span.
func (s *Sweep) In(span Span) []Version {
	from := []byte(span.Key)
	first := sort.Search(len(s.Keys), func(i int) bool { return bytes.Compare(s.Keys[i].Key, from) >= 0 })
	rest := s.Keys[first:]
	return rest[:sort.Search(len(rest), func(i int) bool { return !span.Has(rest[i].Key) })]
}

func (s *Sweep) measure() {
	s.bytes = BatchBytes(s.Batch.ItemBytes())
	for i := range s.Keys {
		s.bytes += SweptBytes(&s.Keys[i])
	}
}

// All replicas must evict alike, so these estimates of memory belong to the format level.
const (
	recordBytes  = 176
	versionBytes = 96
	nodeBytes    = 192
)

// textBytes includes what the allocator may add: an eighth of a small object, or a page of a large one.
func (v *Version) textBytes() int64 {
	const large, page = 31 << 10, 8 << 10
	n := int64(len(v.Key) + len(v.Value))
	if n > large {
		return n + page
	}
	return n + n/8
}

// SweptBytes returns the size of a version in a Sweep.
func SweptBytes(v *Version) int64 { return versionBytes + v.textBytes() }

// MinBytes returns the size of a record of a version, without its author.
func MinBytes(v *Version) int64 { return recordBytes + v.textBytes() }

func (r *Record) bytes() int64 {
	n := MinBytes(&r.Version) + r.Author.bytes()
	if r.Sweep != nil {
		n += r.Sweep.bytes
	}
	return n
}

// weight is what a record counts for in the choice of what to evict. A sweep counts as one of its keys, so that a single large
// deletion outlasts a stream of small ones.
func (r *Record) weight() int64 {
	if r.Sweep != nil {
		return recordBytes + r.Sweep.bytes/int64(max(len(r.Sweep.Keys), 1))
	}
	return r.bytes()
}

// Span returns the keys that the record is about.
func (r *Record) Span() Span { return Span{string(r.Key), r.Sweep != nil} }

func (r *Record) touches(s Span) bool {
	if r.Sweep != nil {
		return s.overlaps(r.Span())
	}
	return s.Has(r.Key)
}

func compareRecords(a, b *Record) int {
	return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Seq, b.Seq))
}
