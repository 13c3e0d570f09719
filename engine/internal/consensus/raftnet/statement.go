// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"bytes"
	"encoding/binary"
	"time"

	"github.com/hashicorp/raft"
)

// statementPrefix starts the Leader field of a heartbeat that has a statement. The lease follows in nanoseconds, as a varint,
// and then the commit index, as an unsigned varint.
//
// The field is deprecated: raft ignores it if the header has an address, which it always has.
const statementPrefix = "\x00lease"

// A statement is what a leader adds to raft's heartbeat. A field is 0 if the leader has not stated it.
type statement struct {
	lease  time.Duration // see silence.go
	commit uint64        // see idle.go
}

// statement returns what this server states as a leader.
func (t *Transport) statement() statement {
	s := statement{lease: t.leaseTime}
	if t.state != nil {
		s.commit = t.state.commit()
	}
	return s
}

// addTo returns a copy of a heartbeat with the statement, because raft reuses its request.
func (s statement) addTo(req *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	if len(req.Addr) == 0 {
		return req
	}
	field := binary.AppendVarint([]byte(statementPrefix), int64(s.lease))
	stated := *req
	stated.Leader = binary.AppendUvarint(field, s.commit) //nolint:staticcheck // see statementPrefix
	return &stated
}

// statementOf returns what a request states. A malformed number counts as not stated.
func statementOf(req *raft.AppendEntriesRequest) statement {
	encoded, ok := bytes.CutPrefix(req.Leader, []byte(statementPrefix)) //nolint:staticcheck // see statementPrefix
	if !ok {
		return statement{}
	}
	lease, size := binary.Varint(encoded)
	if size <= 0 {
		return statement{}
	}
	commit, _ := binary.Uvarint(encoded[size:])
	return statement{lease: min(max(time.Duration(lease), 0), time.Hour), commit: commit}
}
