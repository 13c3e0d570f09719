// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
)

// A connection for appends carries frames (frame.go), in turn one request and its answer:
//
//	request  header │ uv term │ str leader │ uv previous index │ uv previous term │ uv commit index │ entry …
//	entry    uv index │ uv term │ uv type │ uv seconds │ uv nanoseconds │ str data │ str extensions
//	answer   header │ uv term │ uv last index │ uv flags │ str error
//	header   uv version of raft's protocol │ str ID │ str address
//
// uv is a uvarint, str a uvarint and so many bytes. The time is when the leader
// appended the entry, since 1970.
const (
	flagSuccess   = 1
	flagNoBackoff = 2
)

func appendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func appendStrings(b []byte, strings ...[]byte) []byte {
	for _, s := range strings {
		b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
	}
	return b
}

func appendHeader(b []byte, h raft.RPCHeader) []byte {
	return appendStrings(appendNumbers(b, uint64(h.ProtocolVersion)), h.ID, h.Addr)
}

func encodeAppend(b []byte, req *raft.AppendEntriesRequest) []byte {
	b = appendNumbers(appendHeader(b, req.RPCHeader), req.Term)
	b = appendStrings(b, req.Leader) //nolint:staticcheck // raft still sends and reads it
	b = appendNumbers(b, req.PrevLogEntry, req.PrevLogTerm, req.LeaderCommitIndex)
	for _, e := range req.Entries {
		b = appendNumbers(b, e.Index, e.Term, uint64(e.Type), uint64(e.AppendedAt.Unix()), uint64(e.AppendedAt.Nanosecond()))
		b = appendStrings(b, e.Data, e.Extensions)
	}
	return b
}

// decodeAppend reads a request, which aliases b.
func decodeAppend(b []byte) (*raft.AppendEntriesRequest, error) {
	f := fields{rest: b}
	req := &raft.AppendEntriesRequest{
		RPCHeader: f.header(), Term: f.number(), Leader: f.bytes(), //nolint:staticcheck // raft still sends and reads Leader
		PrevLogEntry: f.number(), PrevLogTerm: f.number(), LeaderCommitIndex: f.number(),
	}
	for len(f.rest) > 0 && len(req.Entries) < maxEntries {
		req.Entries = append(req.Entries, &raft.Log{
			Index: f.number(), Term: f.number(), Type: raft.LogType(f.number()),
			AppendedAt: time.Unix(int64(f.number()), int64(f.number())).UTC(), Data: f.bytes(), Extensions: f.bytes(),
		})
	}
	return req, f.end()
}

// maxEntries is the most that raft can be told to put into one request.
const maxEntries = 1024

func encodeAppended(b []byte, answer raft.RPCResponse) []byte {
	resp, ok := answer.Response.(*raft.AppendEntriesResponse)
	if !ok { // raft refused the request as a whole
		resp = &raft.AppendEntriesResponse{}
	}
	var flags uint64
	if resp.Success {
		flags |= flagSuccess
	}
	if resp.NoRetryBackoff {
		flags |= flagNoBackoff
	}
	var refusal []byte
	if answer.Error != nil {
		refusal = []byte(answer.Error.Error())
	}
	return appendStrings(appendNumbers(appendHeader(b, resp.RPCHeader), resp.Term, resp.LastLog, flags), refusal)
}

// decodeAppended reads an answer into resp, which aliases b. The error may be the follower's.
func decodeAppended(b []byte, resp *raft.AppendEntriesResponse) error {
	f := fields{rest: b}
	header, term, last, flags, refusal := f.header(), f.number(), f.number(), f.number(), f.bytes()
	if err := f.end(); err != nil {
		return err
	}
	if refusal != nil {
		return errors.New(string(refusal))
	}
	*resp = raft.AppendEntriesResponse{
		RPCHeader: header, Term: term, LastLog: last,
		Success: flags&flagSuccess != 0, NoRetryBackoff: flags&flagNoBackoff != 0,
	}
	return nil
}

// fields reads one field after the other; those behind one that is cut off are zero.
type fields struct {
	rest []byte
	cut  bool
}

func (f *fields) number() uint64 {
	v, n := binary.Uvarint(f.rest)
	if n <= 0 {
		*f = fields{cut: true}
		return 0
	}
	f.rest = f.rest[n:]
	return v
}

// bytes are nil where there are none.
func (f *fields) bytes() (b []byte) {
	switch n := f.number(); {
	case n > uint64(len(f.rest)):
		*f = fields{cut: true}
	case n > 0:
		b, f.rest = f.rest[:n:n], f.rest[n:]
	}
	return b
}

func (f *fields) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersion(f.number()), ID: f.bytes(), Addr: f.bytes()}
}

func (f *fields) end() error {
	if f.cut || len(f.rest) > 0 {
		return fmt.Errorf("%w: an append or its answer does not parse", peernet.ErrFrame)
	}
	return nil
}
