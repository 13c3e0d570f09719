// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"encoding/binary"
	"fmt"
	"strings"
	"time"
)

// Limits on a session, checked by Validate.
const (
	// MaxSessionBytes bounds what a session says of itself.
	MaxSessionBytes = 16 << 10
	// MaxLockDelay is the longest that a key cannot be locked for after its session ended.
	MaxLockDelay = time.Minute
)

// A Session is what locks are held by. It ends when somebody ends it (OpEndSession): its owner, or the leader,
// which has the clock that this package does not have.
type Session struct {
	ID, Name, Node string
	// LockDelay is how long the keys that it held cannot be locked by others when it has ended.
	LockDelay time.Duration
	// Delete has its end delete the keys that it holds, and not only release them.
	Delete bool
	// TTL as the client wrote it, and what it means; 0 is none.
	TTL      string
	TTLValue time.Duration
	// NodeChecks and ServiceChecks are the checks that it ends with.
	NodeChecks, ServiceChecks []string

	CreateIndex, ModifyIndex uint64 // the state machine's
}

// appendSession appends what a session is but for its ID and indexes:
//
//	str name │ str node │ uv lock delay in ns │ 1 delete │ str ttl │ uv ttl in ns │ uv n, str check … │ uv n, str check …
func appendSession(dst []byte, s *Session) []byte {
	dst = appendString(appendString(dst, s.Name), s.Node)
	dst = binary.AppendUvarint(dst, uint64(max(s.LockDelay, 0)))
	dst = appendString(appendBool(dst, s.Delete), s.TTL)
	dst = binary.AppendUvarint(dst, uint64(max(s.TTLValue, 0)))
	for _, checks := range [][]string{s.NodeChecks, s.ServiceChecks} {
		dst = binary.AppendUvarint(dst, uint64(len(checks)))
		for _, c := range checks {
			dst = appendString(dst, c)
		}
	}
	return dst
}

func decodeSession(id, b []byte) (Session, error) {
	r := reader{b: b}
	s := Session{ID: string(id), Name: string(r.bytes()), Node: string(r.bytes()), LockDelay: r.duration(), Delete: r.bool(),
		TTL: string(r.bytes()), TTLValue: r.duration()}
	for _, checks := range []*[]string{&s.NodeChecks, &s.ServiceChecks} {
		for range r.count(1) {
			*checks = append(*checks, string(r.bytes()))
		}
	}
	if r.failed || len(r.b) != 0 {
		return Session{}, fmt.Errorf("%w: malformed session", ErrCorrupt)
	}
	return s, nil
}

func (r *reader) duration() time.Duration {
	d := r.uvarint()
	if d > uint64(24*365*time.Hour) {
		r.fail()
		return 0
	}
	return time.Duration(d)
}

// NewSession is the command that begins a session.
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
	_, err := decodeSession(nil, c.Value)
	return err
}

// newSession applies OpSession.
func (t *txn) newSession(f *frame, res *Result) {
	if t.tables[tableSessions].get(f.key) != nil {
		res.OK = false
		return
	}
	if why := t.ailing(f); why != "" {
		res.OK, res.Code, res.Message = false, CodeNoCheck, why
		return
	}
	t.tables[tableSessions].put(f.key, f.value, t.index)
	t.linkSession(f.key, f.value, t.index)
	t.changes.tables[tableSessions] = true
}

// endSession applies OpEndSession. A session that is not there has ended, which is what was asked for.
func (t *txn) endSession(id []byte) {
	old := t.tables[tableSessions].get(id)
	if old == nil {
		return
	}
	s, err := decodeSession(id, old.value)
	if err != nil {
		s = Session{ID: string(id)} // never: it was checked before it was written; its keys are released either way
	}
	if t.still {
		t.still = false
		t.index++
	}
	t.tables[tableSessions].delete(id, t.index)
	t.unlinkSession(&s, t.index)
	if t.tables[tableIdle].get(id) != nil {
		t.tables[tableIdle].delete(id, t.index)
	}
	t.changes.tables[tableSessions] = true
	t.deleteObjectsOf(id)
	keys := t.locksOf(s.ID)
	for _, key := range keys {
		t.release(key)
		if s.Delete {
			t.delete(key)
			continue
		}
		if it, ok := t.tree.get(key); ok {
			t.put(key, it.value, it.flags)
		}
	}
	t.delayLocks(keys, s.LockDelay)
}

// Sessions are all sessions, in order of ID. A node that is not empty has those of that node alone.
func (m *StateMachine) Sessions(node string) []Session {
	return m.view.Load().sessions(nil, node)
}

// Session is the session of an ID.
func (m *StateMachine) Session(id string) (Session, bool) {
	all := m.view.Load().sessions([]byte(id), "")
	if len(all) == 0 {
		return Session{}, false
	}
	return all[0], true
}

// SessionsChanged is the index of the last change of any session.
func (m *StateMachine) SessionsChanged() uint64 { return m.view.Load().tables[tableSessions].changed }

func (v *view) sessions(id []byte, node string) []Session {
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

// readSessions answers QuerySession and QuerySessions: an entry for each, whose value SessionOf reads.
func (v *view) readSessions(q Query) Answer {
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

// SessionOf is the session that an entry of an answer to QuerySession or QuerySessions stands for.
func SessionOf(e *Entry) (Session, error) {
	s, err := decodeSession([]byte(e.Key), e.Value)
	s.CreateIndex, s.ModifyIndex = e.CreateIndex, e.ModifyIndex
	return s, err
}
