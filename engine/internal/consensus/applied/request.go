// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package applied

import (
	"bytes"

	"github.com/hashicorp/raft"
)

// A leader states its outline in the field Leader of a request, after statementPrefix. Raft ignores that field if the header
// has an address.
const statementPrefix = "\x00outline"

// appendSpans is how many terms an append states. If the logs differ before those, the follower rejects appends until the
// leader has gone back far enough.
const appendSpans = 8

// A claim is what a request shows of its leader's log.
type claim struct {
	leader string
	term   uint64
	log    Outline
}

// stated returns the outline up to the entry that a request names.
func stated(statement []byte, index, term uint64) (o Outline) {
	if encoded, ok := bytes.CutPrefix(statement, []byte(statementPrefix)); ok {
		o = decodeOutline(encoded)
	}
	return o.extend(Span{Term: term, First: index, Last: index})
}

// statement encodes up to limit spans that end with an entry. It is nil if the log no longer contains that entry.
func (t *Tracker) statement(index, term uint64, limit int) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	o := t.mu.log.through(index)
	if len(o) == 0 || o[len(o)-1].Term != term {
		return nil
	}
	return o.newest(limit).appendTo([]byte(statementPrefix))
}

// StateAppend returns an append with the outline of the entries before it. It does not modify req.
func (t *Tracker) StateAppend(req *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	if req.PrevLogEntry == 0 || len(req.Addr) == 0 {
		return req
	}
	statement := t.statement(req.PrevLogEntry, req.PrevLogTerm, appendSpans)
	if statement == nil {
		return req
	}
	out := *req
	out.Leader = statement //nolint:staticcheck // see statementPrefix
	return &out
}

// StateSnapshot returns a request with the outline of the entries that its snapshot covers. It does not modify req.
func (t *Tracker) StateSnapshot(req *raft.InstallSnapshotRequest) *raft.InstallSnapshotRequest {
	out := *req
	out.Leader = t.statement(req.LastLogIndex, req.LastLogTerm, maxSpans)
	return &out
}

// CheckAppend returns ErrLost if raft must not receive an append.
func (t *Tracker) CheckAppend(req *raft.AppendEntriesRequest) error {
	c := claim{leader: string(req.ID), term: req.Term}
	c.log = stated(req.Leader, req.PrevLogEntry, req.PrevLogTerm) //nolint:staticcheck // see statementPrefix
	for _, e := range req.Entries {
		c.log = c.log.extend(spanOf(e))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(req.Entries) > 0 && c.term >= t.mu.pending.term {
		t.mu.pending = c
	}
	return t.checkLocked(c)
}

func snapshotClaim(req *raft.InstallSnapshotRequest) claim {
	return claim{leader: string(req.ID), term: req.Term, log: stated(req.Leader, req.LastLogIndex, req.LastLogTerm)}
}

// CheckSnapshot returns ErrLost if raft must not receive a snapshot.
func (t *Tracker) CheckSnapshot(req *raft.InstallSnapshotRequest) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.checkLocked(snapshotClaim(req))
}

// Installing repeats CheckSnapshot, and adopts the snapshot's outline. Raft's main loop must call it, so that it is ordered
// with Storing. The installation may still fail: the outline describes committed entries, so raft will apply no others.
func (t *Tracker) Installing(req *raft.InstallSnapshotRequest) error {
	c := snapshotClaim(req)
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.checkLocked(c); err != nil {
		return err
	}
	if term, _ := t.raft.Following(); c.term >= term { // otherwise raft discards the snapshot
		t.mu.log = c.log.extend(t.mu.log...)
		t.wakeWriter()
	}
	return nil
}
