// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"unicode"
	"unsafe"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// A catalogIndex finds the catalog's rows and the ACL objects that match a query without decoding the others. Only readers use it. It is
// updated when an entry is committed, so no command depends on it, and it is in no snapshot, checksum or quota.
//
// The key of an entry is a term, followed by the name of a row. Its flags count the references to it.
//
//	term                            row      finds
//	k status                        check    the checks with a status
//	p str address                   node     the nodes with an IP address
//	q str address                   service  the instances with an IP address of their own
//	x                               node     the nodes below a domain: names with a dot, reversed
//	m str key │ str value           node     the nodes with a pair of metadata
//	t str service │ str folded tag  service  the instances of a service with a tag
//	M                               node     the nodes whose metadata is too large to index
//	T str service                   service  the instances whose tags are too large to index
//	r str prefix │ str kind │ str name  ACL  the objects with a Reference (object_index.go)
//	R str prefix                    ACL      the objects whose references are too large to index
type catalogIndex struct {
	entries btree.Tree
	// journal has the changes after the catalog index recentFloor, and is nil until the first. The state includes as many of
	// them as recorded counts.
	journal     *journal
	recorded    int64
	recentFloor uint64
}

const (
	termStatus         = 'k'
	termNodeAddress    = 'p'
	termServiceAddress = 'q'
	termDomain         = 'x'
	termMeta           = 'm'
	termTag            = 't'
	termLargeMeta      = 'M'
	termLargeTags      = 'T'

	termReference       = 'r'
	termLargeReferences = 'R'
)

// The quota does not count the index, so these limit the entries for a row's tags or metadata. Each entry repeats the
// row's name, and thousands of short tags would otherwise take hundreds of times the row's memory.
const (
	maxIndexGrowth = 2   // times the row's own size
	maxIndexedTag  = 128 // bytes
	entryOverhead  = 40  // bytes of an entry besides its key
)

// indexedTables are the tables of the catalog whose rows have index entries. Those of tableACL have some too.
var indexedTables = [...]tableID{tableNodes, tableServices, tableChecks}

// A summary holds the fields of a node or service that readers need in order to select it, or the decoded form of an ACL object.
type summary struct {
	name string // as it was registered
	tags []string
	// decoded is all that the summary of an ACL object has. Readers set it.
	decoded atomic.Pointer[decodedJSON]
}

// A rowRef names a row of the catalog, or an ACL object.
type rowRef struct {
	table tableID
	name  []byte
}

// term encodes a term. The result has no spare capacity, so appending to it makes a copy.
func term(kind byte, parts ...string) []byte {
	b := append(make([]byte, 0, 64), kind)
	for _, p := range parts {
		b = wire.AppendString(b, p)
	}
	return slices.Clip(b)
}

func statusTerm(status byte) []byte { return []byte{termStatus, status} }

func addressTerm(kind byte, ip netip.Addr) []byte { return term(kind, ip.Unmap().String()) }

func domainTerm(name string) []byte {
	b := append([]byte{termDomain}, name...)
	slices.Reverse(b[1:])
	return b
}

// fold returns the same string for any two that strings.EqualFold considers equal.
func fold(s string) string {
	return strings.Map(func(r rune) rune {
		least := r
		for other := unicode.SimpleFold(r); other != r; other = unicode.SimpleFold(other) {
			least = min(least, other)
		}
		return least
	}, s)
}

// indexKeys returns the keys of the index entries of a row, and its summary. A check has no summary.
func indexKeys(t tableID, name []byte, r *row) ([][]byte, *summary) {
	switch t {
	case tableNodes:
		return nodeKeys(name, r)
	case tableServices:
		return serviceKeys(name, r)
	case tableACL:
		return objectKeys(name, r)
	}
	return [][]byte{append(statusTerm(rowOf(t, r).status), name...)}, nil
}

func nodeKeys(name []byte, r *row) ([][]byte, *summary) {
	n := decode[struct {
		Node, Address         string
		TaggedAddresses, Meta map[string]string
	}](tableNodes, r)
	var keys [][]byte
	for key, value := range n.Meta {
		keys = append(keys, append(term(termMeta, key, value), name...))
	}
	if tooLarge(keys, name, r) {
		keys = [][]byte{append(term(termLargeMeta), name...)}
	}
	for _, address := range []string{n.Address, n.TaggedAddresses["lan_ipv4"], n.TaggedAddresses["lan_ipv6"]} {
		keys = appendAddressKey(keys, termNodeAddress, address, name)
	}
	if bytes.Contains(name, []byte(".")) {
		keys = append(keys, domainTerm(string(name)))
	}
	return keys, &summary{name: n.Node}
}

func serviceKeys(name []byte, r *row) ([][]byte, *summary) {
	s := decode[struct {
		Service, Address string
		Tags             []string
	}](tableServices, r)
	stored := rowOf(tableServices, r)
	var keys [][]byte
	for _, tag := range s.Tags {
		keys = append(keys, append(term(termTag, string(stored.ref), fold(tag)), name...))
	}
	if tooLarge(keys, name, r) || slices.ContainsFunc(s.Tags, func(tag string) bool { return len(tag) > maxIndexedTag }) {
		keys = [][]byte{append(term(termLargeTags, string(stored.ref)), name...)}
	}
	keys = appendAddressKey(keys, termServiceAddress, s.Address, name)
	rest := stored.json
	sum := &summary{name: shareBytes(s.Service, &rest), tags: slices.Clone(s.Tags)}
	for i, tag := range sum.tags {
		sum.tags[i] = shareBytes(tag, &rest)
	}
	return keys, sum
}

// shareBytes returns a string equal to s that uses the memory of an immutable row, and advances rest beyond it. If s is
// not in rest, because JSON escapes it, the search ends and s is returned.
func shareBytes(s string, rest *[]byte) string {
	at := bytes.Index(*rest, []byte(s))
	switch {
	case s == "":
		return s
	case at < 0:
		*rest = nil
		return s
	}
	found := (*rest)[at:]
	*rest = found[len(s):]
	return unsafe.String(&found[0], len(s)) // a row's bytes never change
}

func appendAddressKey(keys [][]byte, kind byte, address string, name []byte) [][]byte {
	if ip, err := netip.ParseAddr(address); err == nil {
		return append(keys, append(addressTerm(kind, ip), name...))
	}
	return keys
}

func tooLarge(keys [][]byte, name []byte, r *row) bool {
	var size int64
	for _, key := range keys {
		size += int64(len(key)) + entryOverhead
	}
	return size > maxIndexGrowth*rowBytes(name, r.value)
}

// add indexes a row. Readers can see only one that was indexed before, such as an ACL object that a restore has kept.
func (x *catalogIndex) add(t tableID, name []byte, r *row) {
	keys, sum := indexKeys(t, name, r)
	if r.summary == nil && sum != nil {
		r.summary = sum
	}
	for _, key := range keys {
		old, _ := x.entries.Get(key)
		x.entries.Put(btree.Item{Key: key, Flags: old.Flags + 1})
	}
}

func (x *catalogIndex) remove(t tableID, name []byte, r *row) {
	keys, _ := indexKeys(t, name, r)
	for _, key := range keys {
		if old, _ := x.entries.Get(key); old.Flags > 1 {
			x.entries.Put(btree.Item{Key: key, Flags: old.Flags - 1})
		} else {
			x.entries.Delete(key)
		}
	}
}

// update brings the index from the state was to the state is. touched names all rows that differ, and may name others.
func (x *catalogIndex) update(was, is *state, touched []rowRef) {
	order := func(a, b rowRef) int { return cmp.Or(cmp.Compare(a.table, b.table), bytes.Compare(a.name, b.name)) }
	slices.SortFunc(touched, order)
	for _, ref := range slices.CompactFunc(touched, func(a, b rowRef) bool { return order(a, b) == 0 }) {
		old, next := was.tables[ref.table].get(ref.name), is.tables[ref.table].get(ref.name)
		if old == next {
			continue
		}
		if ref.table != tableACL {
			x.recordRow(is.news().changed, ref, old, next)
		}
		if ref.table == tableChecks && old != nil && next != nil && rowOf(tableChecks, old).status == rowOf(tableChecks, next).status {
			continue // the most frequent write changes only a check's output
		}
		if next != nil {
			x.add(ref.table, ref.name, next)
		}
		if old != nil {
			x.remove(ref.table, ref.name, old)
		}
	}
	x.entries.Freeze()
}

// newCatalogIndex indexes a state whose catalog no reader has seen.
func newCatalogIndex(v *state) catalogIndex {
	x := catalogIndex{recentFloor: v.news().changed}
	for _, t := range append(indexedTables[:], tableACL) {
		v.tables[t].walk(nil, func(name []byte, r *row) bool {
			x.add(t, name, r)
			return false
		})
	}
	x.entries.Freeze()
	return x
}

// rows returns the names of the rows that have a term, in order. The results alias the tree's memory.
func (x *catalogIndex) rows(term []byte) (names [][]byte) {
	for it := range x.entries.Under(term) {
		names = append(names, it.Key[len(term):])
	}
	return names
}

// has reports whether a row has all terms.
func (x *catalogIndex) has(name []byte, terms ...[]byte) bool {
	var buf [256]byte
	for _, term := range terms {
		if _, ok := x.entries.Get(append(append(buf[:0], term...), name...)); !ok {
			return false
		}
	}
	return true
}

// rarest returns the position of the term that the fewest rows have. It visits only that many entries of each term.
func (x *catalogIndex) rarest(terms [][]byte) int {
	if len(terms) == 1 {
		return 0
	}
	walks := make([]*btree.Walk, len(terms))
	for i, term := range terms {
		walks[i] = x.entries.Walk(term)
	}
	for {
		for i, w := range walks {
			if _, ok := w.Next(); !ok {
				return i
			}
		}
	}
}

// match returns the names of the rows that have all terms, in order. The rows with the term large have no entries for
// such terms, so matches decides about them.
func (x *catalogIndex) match(terms [][]byte, large []byte, matches func(name []byte) bool) [][]byte {
	names := x.rows(terms[x.rarest(terms)])
	if len(terms) > 1 {
		names = slices.DeleteFunc(names, func(name []byte) bool { return !x.has(name, terms...) })
	}
	if more := slices.DeleteFunc(x.rows(large), func(name []byte) bool { return !matches(name) }); len(more) > 0 {
		names = append(names, more...)
		slices.SortFunc(names, bytes.Compare)
	}
	return names
}
