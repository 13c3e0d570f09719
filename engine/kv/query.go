// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// QueryKind is the type of a query. The values are part of the wire protocol.
type QueryKind byte

const (
	// QueryGet reads one key.
	QueryGet QueryKind = 1
	// QueryList reads every entry under a prefix, in key order.
	QueryList QueryKind = 2
	// QueryKeys lists the keys under a prefix. If Separator is set, each key is truncated after the first separator
	// that follows the prefix, and duplicates are omitted.
	QueryKeys QueryKind = 3
	// QuerySession reads the session whose ID is Key. QuerySessions reads all sessions or, if Key is set, those of that
	// node. SessionOf decodes the entries.
	QuerySession  QueryKind = 4
	QuerySessions QueryKind = 5
	// QueryTxn evaluates the transaction in Key (see AppendTxn) without changing the state. DecodeTxnResult decodes the
	// value of the single entry.
	QueryTxn QueryKind = 6

	// Catalog data is read from a server's local state (StateMachine.Catalog). The following queries return only the
	// index of a result, and are used for blocking. QueryCatalog covers the whole catalog. QueryNodes, QueryServices
	// and QueryChecks each cover one table. QueryNode covers the node Key and its services, QueryNodeChecks the checks
	// of the node Key, and QueryService the instances of the service Key with their nodes and checks.
	QueryCatalog    QueryKind = 7
	QueryNodes      QueryKind = 8
	QueryServices   QueryKind = 9
	QueryChecks     QueryKind = 10
	QueryNode       QueryKind = 11
	QueryNodeChecks QueryKind = 12
	QueryService    QueryKind = 13
	// QueryCatalogTxn is QueryTxn for the verbs of OpCatalog.
	QueryCatalogTxn QueryKind = 14

	// QueryACL and QueryPrepared are like QueryNodes, for the object tables.
	QueryACL      QueryKind = 15
	QueryPrepared QueryKind = 16

	maxQuery = QueryPrepared
)

// Op returns an operation with the level that the query requires.
func (k QueryKind) Op() Op {
	switch {
	case k < QuerySession:
		return OpPut
	case k < QueryCatalog:
		return OpSession
	case k < QueryACL:
		return OpCatalog
	}
	return OpObjects
}

// IsList reports whether the answer may be large, and should be read in pages with Scan.
func (k QueryKind) IsList() bool { return k == QueryList || k == QueryKeys }

// Query is one read.
type Query struct {
	Kind      QueryKind
	Key       string // the key, or the prefix of QueryList and QueryKeys
	Separator string
	// Also has the further kinds of a catalog query; see And. It is not encoded, because the catalog is read locally.
	Also QueryKinds
}

// QueryKinds is a set of kinds, with a bit for each.
type QueryKinds uint32

// And returns a catalog query that also depends on other kinds, with the same Key. Its index is the highest of theirs, and a
// change of any of them ends a Wait. A response thus needs one query for its index, its wake-up and its version in a cache.
func (q Query) And(kinds ...QueryKind) Query {
	for _, kind := range kinds {
		q.Also |= 1 << kind
	}
	return q
}

// parts yields a query for each kind that q depends on.
func (q Query) parts(yield func(Query) bool) {
	if !yield(Query{Kind: q.Kind, Key: q.Key}) {
		return
	}
	for kind := QueryCatalog; q.Also>>kind != 0; kind++ {
		if q.Also&(1<<kind) != 0 && !yield(Query{Kind: kind, Key: q.Key}) {
			return
		}
	}
}

// Entry is one key of an answer.
type Entry struct {
	Key         string
	Value       []byte
	Flags       uint64
	LockIndex   uint64
	CreateIndex uint64
	ModifyIndex uint64
	Session     string // the session that holds the key, if any
}

// An Answer is the result of a query.
type Answer struct {
	// Found reports whether any key matched.
	Found bool
	// Entries is the result of QueryGet (at most one) or QueryList. The values are shared with the state machine and
	// must not be modified.
	Entries []Entry
	// Keys is the result of QueryKeys.
	Keys []string
	// Index is the X-Consul-Index, and is never 0. For a key it is the ModifyIndex, or the index of its deletion. For a
	// prefix it is the last change under the prefix, including deletions. It is 1 if no change is known.
	Index uint64
}

// AppendQuery appends the query's encoding:
//
//	1 kind │ str key │ str separator
func AppendQuery(dst []byte, q *Query) []byte {
	dst = append(dst, byte(q.Kind))
	dst = wire.AppendString(dst, q.Key)
	return wire.AppendString(dst, q.Separator)
}

// DecodeQuery decodes the first query of b and returns what follows it.
func DecodeQuery(b []byte) (Query, []byte, error) {
	r := wire.Reader{Rest: b}
	q := Query{Kind: QueryKind(r.Byte()), Key: string(r.Bytes()), Separator: string(r.Bytes())}
	switch {
	case r.Failed:
		return Query{}, nil, fmt.Errorf("%w: malformed query", ErrCorrupt)
	case q.Kind < QueryGet || q.Kind > maxQuery:
		return Query{}, nil, fmt.Errorf("%w: unknown query %d", ErrVersion, q.Kind)
	}
	return q, r.Rest, nil
}

// AppendAnswer appends the answer's encoding:
//
//	1 found │ uv index │ uv entries │ uv keys │ entry … │ str key … │ uv held │ uv entry, str session …
//
//	entry: str key │ str value │ uv flags │ uv lock │ uv create │ uv modify
//
// found is 0 or 1, or 2 if sessions hold some of the entries. Only in that case are held and the following fields
// present. Servers below level 3 cannot decode them.
func AppendAnswer(dst []byte, a *Answer) []byte {
	held := slices.ContainsFunc(a.Entries, func(e Entry) bool { return e.Session != "" })
	if held {
		dst = append(dst, foundHeld)
	} else {
		dst = wire.AppendBool(dst, a.Found)
	}
	dst = binary.AppendUvarint(dst, a.Index)
	dst = binary.AppendUvarint(dst, uint64(len(a.Entries)))
	dst = binary.AppendUvarint(dst, uint64(len(a.Keys)))
	for i := range a.Entries {
		dst = appendEntry(dst, &a.Entries[i])
	}
	for _, k := range a.Keys {
		dst = wire.AppendString(dst, k)
	}
	if held {
		dst = appendHolders(dst, a.Entries)
	}
	return dst
}

const foundHeld = 2

// DecodeAnswer decodes the first answer of b and returns what follows it.
// Values alias b.
func DecodeAnswer(b []byte) (Answer, []byte, error) {
	r := wire.Reader{Rest: b}
	found := r.Byte()
	if found > foundHeld {
		r.Fail()
	}
	a := Answer{Found: found != 0, Index: r.Uvarint()}
	entries := r.Count(1)
	keys := r.Count(1)
	// An entry takes at least six bytes. Checking this keeps the allocation proportional to the input.
	if entries > len(r.Rest)/6 {
		r.Fail()
	}
	if !r.Failed && entries > 0 {
		a.Entries = make([]Entry, 0, entries)
		for range entries {
			a.Entries = append(a.Entries, readEntry(&r))
		}
	}
	if !r.Failed && keys > 0 {
		a.Keys = make([]string, 0, keys)
		for range keys {
			a.Keys = append(a.Keys, string(r.Bytes()))
		}
	}
	if found == foundHeld {
		readHolders(&r, a.Entries)
		if !slices.ContainsFunc(a.Entries, func(e Entry) bool { return e.Session != "" }) {
			r.Fail()
		}
	}
	if r.Failed {
		return Answer{}, nil, fmt.Errorf("%w: malformed response", ErrCorrupt)
	}
	return a, r.Rest, nil
}

func appendEntry(dst []byte, e *Entry) []byte {
	dst = wire.AppendString(dst, e.Key)
	dst = wire.AppendString(dst, e.Value)
	dst = binary.AppendUvarint(dst, e.Flags)
	dst = binary.AppendUvarint(dst, e.LockIndex)
	dst = binary.AppendUvarint(dst, e.CreateIndex)
	return binary.AppendUvarint(dst, e.ModifyIndex)
}

func readEntry(r *wire.Reader) Entry {
	e := Entry{Key: string(r.Bytes())}
	if v := r.Bytes(); len(v) > 0 {
		e.Value = v
	}
	e.Flags = r.Uvarint()
	e.LockIndex = r.Uvarint()
	e.CreateIndex = r.Uvarint()
	e.ModifyIndex = r.Uvarint()
	return e
}
