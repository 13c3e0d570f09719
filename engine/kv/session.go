// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"encoding/binary"
	"fmt"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/undo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// Limits on a session, checked by Validate.
const (
	// MaxSessionBytes limits the encoded size of a session.
	MaxSessionBytes = 16 << 10
	// MaxLockDelay is the longest lock delay after a session is invalidated.
	MaxLockDelay = time.Minute
)

// A Session holds locks. It is invalidated when its node or one of its checks fails, or by OpEndSession. That command
// comes from its owner or, when the TTL expires, from the leader, because this package has no clock.
type Session struct {
	ID, Name, Node string
	// LockDelay is how long the session's keys cannot be locked after it is invalidated.
	LockDelay time.Duration
	// Delete makes invalidation delete the session's keys instead of releasing them.
	Delete bool
	// TTL is the client's text, and TTLValue is its parsed value, or 0 for no TTL.
	TTL      string
	TTLValue time.Duration
	// NodeChecks and ServiceChecks are the checks whose failure invalidates the session.
	NodeChecks, ServiceChecks []string

	CreateIndex, ModifyIndex uint64 // set by the state machine
}

// appendSession appends the encoding of a session, without its ID and indexes:
//
//	str name │ str node │ uv lock delay in ns │ 1 delete │ str ttl │ uv ttl in ns │ uv n, str check … │ uv n, str check …
func appendSession(dst []byte, s *Session) []byte {
	dst = wire.AppendString(wire.AppendString(dst, s.Name), s.Node)
	dst = binary.AppendUvarint(dst, uint64(max(s.LockDelay, 0)))
	dst = wire.AppendString(wire.AppendBool(dst, s.Delete), s.TTL)
	dst = binary.AppendUvarint(dst, uint64(max(s.TTLValue, 0)))
	for _, checks := range [][]string{s.NodeChecks, s.ServiceChecks} {
		dst = binary.AppendUvarint(dst, uint64(len(checks)))
		for _, c := range checks {
			dst = wire.AppendString(dst, c)
		}
	}
	return dst
}

func decodeSession(id, b []byte) (Session, error) {
	r := wire.Reader{Rest: b}
	s := Session{ID: string(id), Name: string(r.Bytes()), Node: string(r.Bytes()), LockDelay: readDuration(&r), Delete: r.Bool(),
		TTL: string(r.Bytes()), TTLValue: readDuration(&r)}
	for _, checks := range []*[]string{&s.NodeChecks, &s.ServiceChecks} {
		for range r.Count(1) {
			*checks = append(*checks, string(r.Bytes()))
		}
	}
	if r.Failed || len(r.Rest) != 0 {
		return Session{}, fmt.Errorf("%w: malformed session", ErrCorrupt)
	}
	return s, nil
}

func readDuration(r *wire.Reader) time.Duration {
	d := r.Uvarint()
	if d > uint64(24*365*time.Hour) {
		r.Fail()
		return 0
	}
	return time.Duration(d)
}

// NewSession returns the command that creates a session.
func NewSession(s *Session) Command {
	return Command{Op: OpSession, Key: s.ID, Value: appendSession(nil, s)}
}

func (c *Command) validateSession() error {
	switch {
	case c.Key == "" || strings.Contains(c.Key, "/"):
		return fmt.Errorf("%w: %q is not a valid session ID", ErrInvalid, c.Key)
	case len(c.Value) > MaxSessionBytes:
		return fmt.Errorf("%w: the session has %d bytes, the limit is %d: use fewer checks and a shorter name", ErrInvalid, len(c.Value), MaxSessionBytes)
	}
	return checkSession(c.Value)
}

func checkSession(value []byte) error {
	_, err := decodeSession(nil, value)
	return err
}

// newSession applies OpSession.
func (t *txn) newSession(f *frame, res *Result) {
	if t.tables[tableSessions].get(f.key) != nil {
		res.OK = false
		return
	}
	if why := t.checkSessionHealth(f); why != "" {
		res.OK, res.Code, res.Message = false, CodeNoCheck, why
		return
	}
	t.tables[tableSessions].put(f.key, f.value, t.index)
	t.linkSession(f.key, f.value)
	t.markSessionChanged(f.key)
}

// markSessionChanged wakes the queries for a session and for lists of sessions.
func (t *txn) markSessionChanged(id []byte) {
	t.changes.tables[tableSessions] = true
	if t.changes.noted {
		t.changes.news = append(t.changes.news, string(QuerySession)+string(id))
	}
}

func (t *txn) applyEndSession(f *frame, _ *Result) {
	loss, check := lossOf(f), ""
	if loss == api.LockCheckFailed {
		check = serfHealth
	}
	t.endSession(f.key, loss, check)
}

// endSession invalidates a session. A missing session is ignored. loss and check are the reason, for the notice.
func (t *txn) endSession(id []byte, loss api.LockLoss, check string) {
	old := t.tables[tableSessions].get(id)
	if old == nil {
		return
	}
	s, err := decodeSession(id, old.value)
	if err != nil {
		s = Session{ID: string(id)} // unreachable: validated before it was stored; release its keys anyway
	}
	t.advanceIndex()
	t.tables[tableSessions].delete(id, t.index)
	t.unlinkSession(&s)
	if t.tables[tableIdle].get(id) != nil {
		t.tables[tableIdle].delete(id, t.index)
	}
	t.markSessionChanged(id)
	t.deleteObjectsOf(id)
	keys := t.locksOf(s.ID)
	if len(keys) > 0 {
		t.notice(Notice{Kind: api.TimelineLock, Keys: keys, Loss: loss, Name: check, session: s.ID, row: old.value})
	}
	for _, key := range keys {
		t.release(key)
		if s.Delete {
			t.deleteAs(undo.SessionDelete, key)
			continue
		}
		if it, ok := t.tree.Get(key); ok {
			t.write(undo.SessionRelease, btree.Item{Key: key, Value: it.Value, Flags: it.Flags})
		}
	}
	t.delayLocks(keys, s.LockDelay)
}

// Sessions returns the sessions of a node, or all sessions if node is empty, sorted by ID.
func (m *StateMachine) Sessions(node string) []Session {
	return m.state.Load().sessions(nil, node)
}

// Session returns the session with the given ID.
func (m *StateMachine) Session(id string) (Session, bool) {
	all := m.state.Load().sessions([]byte(id), "")
	if len(all) == 0 {
		return Session{}, false
	}
	return all[0], true
}

// SessionsChanged is the index of the last change of any session.
func (m *StateMachine) SessionsChanged() uint64 { return m.state.Load().tables[tableSessions].changed }

func (v *state) sessions(id []byte, node string) []Session {
	var all []Session
	one := func(name []byte, r *row) bool {
		s, err := decodeSession(name, r.value)
		if s.CreateIndex, s.ModifyIndex = v.of(r.create), v.of(r.modify); err == nil && (node == "" || strings.EqualFold(s.Node, node)) {
			all = append(all, s)
		}
		return false
	}
	if id == nil {
		v.tables[tableSessions].walk(nil, one)
	} else if r := v.tables[tableSessions].get(id); r != nil {
		one(id, r)
	}
	return all
}

// readSessions evaluates QuerySession and QuerySessions. It returns one entry per session, which SessionOf decodes.
func (v *state) readSessions(q Query) Answer {
	id, node := []byte(nil), q.Key
	if q.Kind == QuerySession {
		id, node = []byte(q.Key), ""
	}
	a := Answer{Index: max(v.tables[tableSessions].changed, 1)}
	for _, s := range v.sessions(id, node) {
		a.Entries = append(a.Entries, Entry{Key: s.ID, Value: appendSession(nil, &s), CreateIndex: s.CreateIndex, ModifyIndex: s.ModifyIndex})
	}
	a.Found = len(a.Entries) > 0
	return a
}

// SessionOf decodes an entry of the answer to QuerySession or QuerySessions.
func SessionOf(e *Entry) (Session, error) {
	s, err := decodeSession([]byte(e.Key), e.Value)
	s.CreateIndex, s.ModifyIndex = e.CreateIndex, e.ModifyIndex
	return s, err
}
