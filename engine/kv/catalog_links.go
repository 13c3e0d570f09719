// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
)

// state.links is a secondary index that avoids scanning a whole table for a few rows. It is rebuilt from the tables and
// never stored.
//
//	s service 0 node 0 id       the instances of a service
//	c node 0 service id 0 id    the checks of a service, or of the node itself
//	b node 0 check 0 session    the sessions that depend on a check or, without a check, on the node
//	i node's ID                 value: the node's name
//	a table alias               value: the name of the object with that alias
//	o session 0 table 0 name    the objects that are deleted with a session
const (
	linkService = 's'
	linkCheck   = 'c'
	linkSession = 'b'
	linkNodeID  = 'i'
	linkAlias   = 'a'
	linkObject  = 'o'
)

// links is a set of names, some with a value. It is immutable in a published state.
type links struct {
	tree btree.Tree
	// bytes counts each link as a row, which is more than it takes. The rest pays for catalogIndex.
	bytes int64
}

// get returns the value of a link, or nil.
func (l *links) get(name []byte) []byte {
	it, _ := l.tree.Get(name)
	return it.Value
}

// put writes a link. It copies name and value.
func (l *links) put(name, value []byte) {
	if old, existed := l.tree.Get(name); existed {
		if bytes.Equal(old.Value, value) {
			return
		}
		l.bytes -= rowBytes(name, old.Value)
	}
	l.tree.Put(btree.Item{Key: name, Value: value})
	l.bytes += rowBytes(name, value)
}

func (l *links) delete(name []byte) {
	if old, existed := l.tree.Get(name); existed {
		l.tree.Delete(name)
		l.bytes -= rowBytes(name, old.Value)
	}
}

// any reports whether a link has the prefix.
func (l *links) any(prefix []byte) bool {
	for range l.tree.Under(prefix) {
		return true
	}
	return false
}

func linkName[A, B, C string | []byte](kind byte, a A, b B, c C) []byte {
	return appendLinkName(make([]byte, 0, len(a)+len(b)+len(c)+3), kind, a, b, c)
}

func appendLinkName[A, B, C string | []byte](name []byte, kind byte, a A, b B, c C) []byte {
	name = append(append(name, kind), a...)
	name = append(append(name, 0), b...)
	return append(append(name, 0), c...)
}

// linked returns the names of all links with the prefix, in order and without the prefix. The results alias the tree's
// memory.
func (v *state) linked(prefix []byte) [][]byte {
	var all [][]byte
	for it := range v.links.tree.Under(prefix) {
		all = append(all, it.Key[len(prefix):])
	}
	return all
}

// addRow links a node, a service or a check.
func (l *links) addRow(t tableID, name []byte, r *row) {
	switch one := rowOf(t, r); t {
	case tableNodes:
		l.addNode(name, &one)
	case tableServices:
		l.addService(name, &one)
	default:
		l.addCheck(name, &one)
	}
}

func (l *links) hasNodeID(id []byte) bool {
	_, ok := l.tree.Get(append([]byte{linkNodeID}, id...))
	return ok
}

func (l *links) addNode(name []byte, n *catalogRow) {
	if len(n.ref) > 0 {
		l.put(append([]byte{linkNodeID}, n.ref...), name)
	}
}

func (l *links) addService(key []byte, s *catalogRow) {
	node, id := splitName(key)
	l.put(linkName(linkService, s.ref, node, id), nil)
}

func (l *links) addCheck(key []byte, c *catalogRow) {
	node, id := splitName(key)
	l.put(linkName(linkCheck, node, c.ref, id), nil)
}

// linkSession links a session to its node and checks, whose failure or removal invalidates it.
func (v *state) linkSession(id, value []byte) {
	s, err := decodeSession(id, value)
	if err != nil { // unreachable: validated before it was stored
		return
	}
	for _, check := range s.linkedTo() {
		v.links.put(linkName(linkSession, lower(s.Node), lower(check), id), nil)
	}
}

func (v *state) unlinkSession(s *Session) {
	for _, check := range s.linkedTo() {
		v.links.delete(linkName(linkSession, lower(s.Node), lower(check), s.ID))
	}
}

// linkedTo returns the empty name, which represents the node, followed by the session's checks.
func (s *Session) linkedTo() []string {
	return append(append([]string{""}, s.NodeChecks...), s.ServiceChecks...)
}

// linkAll rebuilds the links from the tables.
func (v *state) linkAll() {
	v.links = links{}
	for _, t := range indexedTables {
		v.tables[t].walk(nil, func(name []byte, r *row) bool {
			v.links.addRow(t, name, r)
			return false
		})
	}
	v.linkOthers()
}

// linkOthers adds the links of all rows that are not part of the catalog.
func (v *state) linkOthers() {
	v.tables[tableSessions].walk(nil, func(id []byte, r *row) bool {
		v.linkSession(id, r.value)
		return false
	})
	for _, t := range []tableID{tableACL, tableQueries} {
		v.tables[t].walk(nil, func(name []byte, r *row) bool {
			one := rowOf(t, r)
			v.linkObject(t, name, &one)
			return false
		})
	}
	v.links.tree.Freeze()
}
