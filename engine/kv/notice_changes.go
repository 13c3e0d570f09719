// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/undo"
)

// The notices in this file exist from authorLevel. The ID of an event has the position of its notice, on which servers of
// different releases must agree.

// Setting returns the explicit values of a setting before and after its change.
func (n *Notice) Setting() api.SettingChange { return api.SettingChange{From: n.from, To: n.to} }

// Service returns the ID and the name of the service that was deregistered.
func (n *Notice) Service() (id, name string) {
	var service struct{ ID, Service string }
	_ = json.Unmarshal(n.service, &service) // encoded by ServiceOp
	return service.ID, service.Service
}

// Label returns the name of an ACL object, or the start of its description if it has none.
func (n *Notice) Label() string {
	var object struct{ Name, Description string }
	_ = json.Unmarshal(n.row, &object) // any other JSON has no label
	if object.Name != "" {
		return object.Name
	}
	return shortDescription(object.Description)
}

// Former returns the JSON of an ACL object before its change, which must not be modified. It is nil if the object is new or the same.
func (n *Notice) Former() []byte {
	if !n.Removed && bytes.Equal(n.former, n.row) {
		return nil
	}
	return n.former
}

// noticeACL compares an ACL object before and after a change. next is nil for a deletion. Logins are routine, and are omitted.
func (t *txn) noticeACL(name []byte, was, next *catalogRow) {
	n := Notice{Kind: api.TimelineACL, Name: string(name), Again: was.json != nil, Removed: next == nil, row: was.json, former: was.json}
	if next != nil {
		n.row = bytes.Clone(next.json) // it aliases the entry
	}
	isLogin := next != nil && !n.Again && len(next.session) > 0 && bytes.HasPrefix(name, []byte(tokenPrefix))
	if t.level >= authorLevel && !isLogin && n.Name != BootstrapName {
		t.notice(n)
	}
}

// noticeRemovedService must be called while its node exists.
func (t *txn) noticeRemovedService(node []byte, service *catalogRow) {
	if r := t.tables[tableNodes].get(node); r != nil && t.level >= authorLevel {
		t.notice(Notice{Kind: api.TimelineService, Removed: true, row: rowOf(tableNodes, r).json, service: service.json})
	}
}

// A removal counts the keys that a command has deleted one by one, except for locks.
type removal struct {
	count  int64
	folder []byte // has all of them; it aliases the entry
}

func (r *removal) add(key []byte) {
	if r.count == 0 {
		r.folder = key[:bytes.LastIndexByte(key, '/')+1]
	}
	for !bytes.HasPrefix(key, r.folder) {
		r.folder = r.folder[:bytes.LastIndexByte(r.folder[:len(r.folder)-1], '/')+1]
	}
	r.count++
}

// completeNotices adds what is known only after a command. Its notices start at an offset, and recorded is what it has added to
// the history.
func (m *StateMachine) completeNotices(t *txn, f *frame, from int, recorded []*undo.Record) {
	removed := t.removal
	t.removal = removal{}
	if t.level < authorLevel {
		return
	}
	if removed.count > 0 {
		t.notice(Notice{Kind: api.TimelineDeletion, ByKey: true, Name: string(removed.folder), Count: removed.count})
	}
	known := len(f.author.Accessor)+len(f.author.Address) > 0
	if command := commandOf(recorded, KeySpan{Prefix: true}); command.Size.Requests > 0 {
		if !known {
			command.Author = nil
		}
		m.commands = append(m.commands, command)
	}
	if len(t.notices) == from {
		return
	}
	var author *Author
	if known {
		author = m.authors.of(t, f)
	}
	omitted := slices.ContainsFunc(recorded, func(r *undo.Record) bool { return r.Sweep != nil && r.Sweep.Omitted })
	for i := from; i < len(t.notices); i++ {
		t.notices[i].Author = author
		t.notices[i].Undoable = len(recorded) > 0 && !omitted
	}
}
