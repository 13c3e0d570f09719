// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"iter"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// A SessionList is the sessions of one state, which it decodes only on request. It is immutable.
type SessionList struct {
	v      *state // nil if the sessions are those of answer
	answer Answer
}

// Sessions returns the sessions of the same state.
func (k Keyspace) Sessions() SessionList { return SessionList{v: k.v} }

// SessionListOf returns the sessions in the answer to a QuerySessions.
func SessionListOf(a Answer) SessionList { return SessionList{answer: a} }

// Index returns the index of the list, as Answer.Index.
func (l SessionList) Index() uint64 {
	if l.v == nil {
		return l.answer.Index
	}
	return max(l.v.tables[tableSessions].changed, 1)
}

// Version is the same for two states of a replica only if they have the same sessions. It is 0 for the list of an answer.
func (l SessionList) Version() uint64 {
	if l.v == nil {
		return 0
	}
	return l.v.tables[tableSessions].changed + 1
}

// Rows yields the sessions in the order of their IDs. The caller must not modify an ID.
func (l SessionList) Rows() iter.Seq2[[]byte, SessionRow] {
	return func(yield func([]byte, SessionRow) bool) {
		if l.v != nil {
			l.v.tables[tableSessions].walk(nil, func(id []byte, r *row) bool {
				return !yield(id, SessionRow{r, l.v.of(r.create), l.v.of(r.modify)})
			})
			return
		}
		for _, e := range l.answer.Entries {
			if !yield([]byte(e.Key), SessionRow{&row{value: e.Value}, e.CreateIndex, e.ModifyIndex}) {
				return
			}
		}
	}
}

// A SessionRow is an encoded session without its ID. Equal rows are the same version of a session.
type SessionRow struct {
	row            *row
	create, modify uint64
}

// Size returns the length of the encoding.
func (r SessionRow) Size() int { return len(r.row.value) }

func (r SessionRow) node() []byte {
	fields := wire.Reader{Rest: r.row.value}
	fields.Bytes() // the name
	return fields.Bytes()
}

// Node returns Session.Node.
func (r SessionRow) Node() string { return string(r.node()) }

// IsOf reports whether the session belongs to a node, whose name may be in any letter case.
func (r SessionRow) IsOf(node string) bool { return bytes.EqualFold(r.node(), []byte(node)) }

// Session decodes the row.
func (r SessionRow) Session(id string) (Session, error) {
	return SessionOf(&Entry{Key: id, Value: r.row.value, CreateIndex: r.create, ModifyIndex: r.modify})
}
