// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// Objects are definitions that users create: tokens, policies and roles (tableACL), and prepared queries
// (tableQueries). Each has a unique name, JSON that is opaque to this package, and two fields that replicas act on:
//
//	table    name of a row       value
//	acl      kind / id           str alias │ str 0        │ JSON
//	queries  id                  str alias │ str session  │ JSON
//
// The alias is unique within a table. It is the name that a user chose, or the lookup key of a token. An object with a
// session is deleted with that session. From level 7 on, the session field of an ACL object names another ACL object,
// its owner, and the object is deleted with the owner.

// MaxObjectBytes limits the encoded size of an object.
const MaxObjectBytes = 512 << 10

// ObjectTable is a table of objects.
type ObjectTable byte

// The object tables, each identified by its set verb.
const (
	ACL     = ObjectTable(VerbSetACL)
	Queries = ObjectTable(VerbSetQuery)
)

func (t ObjectTable) id() tableID {
	table, _, _ := Verb(t).catalog()
	return table
}

// An Object is a row of an ObjectTable.
type Object struct {
	Name           string
	Alias, Session string // optional
	JSON           []byte
	CreateIndex    uint64
	ModifyIndex    uint64

	summary *summary // of the row, for Decoded
}

// Values of TxnError.What for a refused operation on an object. They are part of the protocol between servers.
const (
	AliasTaken     = "the name is taken"
	UnknownSession = "invalid session"
)

// The errors that Result.Refused returns for them.
var (
	ErrAliasTaken     = errors.New(AliasTaken)
	ErrUnknownSession = errors.New(UnknownSession)
)

// Set returns the operation that writes an object unconditionally.
func (t ObjectTable) Set(o *Object) TxnOp { return t.op(actSet, o, 0) }

// SetIf is like Set, but requires the object's ModifyIndex to be index. If index is 0, the object must not exist.
func (t ObjectTable) SetIf(o *Object, index uint64) TxnOp { return t.op(actCAS, o, index) }

// Delete returns the operation that deletes an object. A missing object is not an error.
func (t ObjectTable) Delete(name string) TxnOp { return t.op(actDelete, &Object{Name: name}, 0) }

// DeleteIf is like Delete, but requires the object's ModifyIndex to be index.
func (t ObjectTable) DeleteIf(name string, index uint64) TxnOp {
	return t.op(actDeleteCAS, &Object{Name: name}, index)
}

func (t ObjectTable) op(act int, o *Object, index uint64) TxnOp {
	return TxnOp{Verb: Verb(t) + Verb(act), Key: o.Name, Value: objectValue(o), Index: index}.withoutUnusedValue()
}

// objectValue returns the value of an object's row.
func objectValue(o *Object) []byte {
	return append(wire.AppendString(wire.AppendString(nil, o.Alias), o.Session), o.JSON...)
}

// ChangeObjects returns the command that applies the operations atomically.
func ChangeObjects(ops ...TxnOp) (Command, error) {
	c := Command{Op: OpObjects, Value: AppendTxn(nil, ops)}
	for i := range ops {
		if ops[i].Verb > lastKeyVerb && len(ops[i].Value) > MaxObjectBytes {
			return c, fmt.Errorf("%w: the definition has %d bytes, the limit is %d", ErrInvalid, len(ops[i].Value), MaxObjectBytes)
		}
	}
	return c, c.ValidateAt(LatestLevel()) // the replica checks the level of its partition
}

func (c Catalog) object(t tableID, name []byte, r *row) Object {
	one := rowOf(t, r)
	rows := &c.v.tables[t]
	return Object{
		Name: string(name), Alias: string(one.ref), Session: string(one.session), JSON: one.json,
		CreateIndex: rows.of(r.create), ModifyIndex: rows.of(r.modify), summary: r.summary,
	}
}

// Object returns the object with the given name.
func (c Catalog) Object(of ObjectTable, name string) (Object, bool) {
	r := c.v.tables[of.id()].get([]byte(name))
	if r == nil {
		return Object{}, false
	}
	return c.object(of.id(), []byte(name), r), true
}

// Aliased returns the object with the given alias.
func (c Catalog) Aliased(of ObjectTable, alias string) (Object, bool) {
	name := c.v.links.get(aliasName(of.id(), alias))
	if alias == "" || name == nil {
		return Object{}, false
	}
	return c.Object(of, string(name))
}

// Objects returns the objects whose names start with prefix, in order.
func (c Catalog) Objects(of ObjectTable, prefix string) []Object {
	return slices.Collect(c.AllObjects(of, prefix))
}

// AllObjects yields the result of Objects one by one.
func (c Catalog) AllObjects(of ObjectTable, prefix string) iter.Seq[Object] {
	return func(yield func(Object) bool) {
		c.v.tables[of.id()].walk([]byte(prefix), func(name []byte, r *row) bool { return !yield(c.object(of.id(), name, r)) })
	}
}

func aliasName[S string | []byte](t tableID, alias S) []byte {
	return append([]byte{linkAlias, byte(t)}, alias...)
}

// setObject writes an object. It returns an error text, or "" on success.
func (t *txn) setObject(table tableID, o *txnOp, was, next *catalogRow) string {
	if table == tableACL && t.setRevocation(o.key, next) {
		return ""
	}
	if taken := t.links.get(aliasName(table, next.ref)); len(next.ref) > 0 && taken != nil && !bytes.Equal(taken, o.key) {
		return AliasTaken
	}
	owners := tableSessions
	if t.hasOwners(table) {
		owners = tableACL
	}
	if len(next.session) > 0 && t.tables[owners].get(next.session) == nil {
		return UnknownSession
	}
	if table == tableACL && t.grantsPermissions(o.key) {
		t.markPermissionsChanged()
	}
	if table == tableACL && string(o.key) == BootstrapName {
		t.notice(Notice{Kind: api.TimelineACL, Again: was.json != nil})
	}
	if table == tableACL {
		t.noticeACL(o.key, was, next)
		t.liftRevocation(o.key, next)
	}
	t.unlinkObject(table, o.key, was)
	t.putRow(table, o)
	t.linkObject(table, o.key, next)
	t.markChanged(tableDefs[table].query, nil)
	return ""
}

func (v *state) linkObject(table tableID, name []byte, o *catalogRow) {
	if len(o.ref) > 0 {
		v.links.put(aliasName(table, o.ref), name)
	}
	if len(o.session) > 0 {
		v.links.put(linkName(linkObject, o.session, []byte{byte(table)}, name), nil)
	}
}

func (t *txn) unlinkObject(table tableID, name []byte, o *catalogRow) {
	if len(o.ref) > 0 {
		t.links.delete(aliasName(table, o.ref))
	}
	if len(o.session) > 0 {
		t.links.delete(linkName(linkObject, o.session, []byte{byte(table)}, name))
	}
}

// hasOwners reports whether the objects of a table belong to other objects instead of sessions.
func (v *state) hasOwners(table tableID) bool { return table == tableACL && v.level >= formatlevel.V7 }

// deleteObjectsOf deletes the objects that belong to a session or an owner.
func (t *txn) deleteObjectsOf(session []byte) {
	for _, link := range t.ownedBy(session) {
		t.deleteRow(tableID(link[0]), bytes.Clone(link[2:]))
	}
}

// ownedBy returns the table, a separator and the name of each object that belongs to a session or an owner.
func (t *txn) ownedBy(owner []byte) [][]byte {
	prefix := linkName(linkObject, owner, "", "")
	return t.linked(prefix[:len(prefix)-1])
}
