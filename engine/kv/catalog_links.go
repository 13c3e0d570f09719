// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

// view.links is a secondary index that avoids scanning a whole table for a few rows. It is rebuilt from the tables and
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

func linkName[A, B, C string | []byte](kind byte, a A, b B, c C) []byte {
	name := make([]byte, 0, len(a)+len(b)+len(c)+3)
	name = append(append(name, kind), a...)
	name = append(append(name, 0), b...)
	return append(append(name, 0), c...)
}

// linked returns the names of all links with the prefix, in order and without the prefix. The results alias the tree's
// memory.
func (v *view) linked(prefix []byte) [][]byte {
	var all [][]byte
	v.links.walk(prefix, func(name []byte, _ *row) bool {
		all = append(all, name[len(prefix):])
		return false
	})
	return all
}

func (v *view) linkNode(name []byte, n *catalogRow, index uint64) {
	if len(n.ref) > 0 {
		v.links.put(append([]byte{linkNodeID}, n.ref...), name, index)
	}
}

func (v *view) linkServiceRow(key []byte, s *catalogRow, index uint64) {
	node, id := splitName(key)
	v.links.put(linkName(linkService, s.ref, node, id), nil, index)
}

func (v *view) linkCheckRow(key []byte, c *catalogRow, index uint64) {
	node, id := splitName(key)
	v.links.put(linkName(linkCheck, node, c.ref, id), nil, index)
}

// linkSession links a session to its node and checks, whose failure or removal invalidates it.
func (v *view) linkSession(id, value []byte, index uint64) {
	s, err := decodeSession(id, value)
	if err != nil { // unreachable: validated before it was stored
		return
	}
	for _, check := range s.linkedTo() {
		v.links.put(linkName(linkSession, lower(s.Node), lower(check), id), nil, index)
	}
}

func (v *view) unlinkSession(s *Session, index uint64) {
	for _, check := range s.linkedTo() {
		v.links.delete(linkName(linkSession, lower(s.Node), lower(check), s.ID), index)
	}
}

// linkedTo returns the empty name, which represents the node, followed by the session's checks.
func (s *Session) linkedTo() []string {
	return append(append([]string{""}, s.NodeChecks...), s.ServiceChecks...)
}

// linkAll rebuilds the links from the tables.
func (v *view) linkAll() {
	v.links = table{}
	v.tables[tableSessions].walk(nil, func(id []byte, r *row) bool {
		v.linkSession(id, r.value, r.modify)
		return false
	})
	for t, link := range map[tableID]func([]byte, *catalogRow, uint64){tableNodes: v.linkNode, tableServices: v.linkServiceRow, tableChecks: v.linkCheckRow} {
		v.tables[t].walk(nil, func(name []byte, r *row) bool {
			one := rowOf(t, r)
			link(name, &one, r.modify)
			return false
		})
	}
	for _, t := range []tableID{tableACL, tableQueries} {
		v.tables[t].walk(nil, func(name []byte, r *row) bool {
			one := rowOf(t, r)
			v.linkObject(t, name, &one, r.modify)
			return false
		})
	}
	v.links.commit()
}
