// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// A connection for appends carries frames (package peernet). Each request has one response, in the same order:
//
//	request   header │ uv term │ str leader │ uv previous index │ uv previous term │ uv commit index │ entry …
//	entry     uv index │ uv term │ uv type │ uv seconds │ uv nanoseconds │ str data │ str extensions
//	response  header │ uv term │ uv last index │ uv flags │ str error
//	header    uv version of raft's protocol │ str ID │ str address
//
// uv is a uvarint, and str is a uvarint and that many bytes. The time is the Unix time at which the leader appended the
// entry.
const (
	flagSuccess   = 1
	flagNoBackoff = 2
)

// maxEntries is the highest MaxAppendEntries that raft allows.
const maxEntries = 1024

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

// decodeAppend decodes a request, which aliases b.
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

func encodeAppended(b []byte, response raft.RPCResponse) []byte {
	resp, ok := response.Response.(*raft.AppendEntriesResponse)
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
	if response.Error != nil {
		refusal = []byte(response.Error.Error())
	}
	return appendStrings(appendNumbers(appendHeader(b, resp.RPCHeader), resp.Term, resp.LastLog, flags), refusal)
}

// decodeAppended decodes a response into resp, which aliases b. The error may be the follower's.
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

// fields decodes consecutive fields. After a truncated one, all are zero.
type fields struct {
	rest      []byte
	truncated bool
}

func (f *fields) number() uint64 {
	v, n := binary.Uvarint(f.rest)
	if n <= 0 {
		*f = fields{truncated: true}
		return 0
	}
	f.rest = f.rest[n:]
	return v
}

// bytes returns nil for an empty field.
func (f *fields) bytes() (b []byte) {
	switch n := f.number(); {
	case n > uint64(len(f.rest)):
		*f = fields{truncated: true}
	case n > 0:
		b, f.rest = f.rest[:n:n], f.rest[n:]
	}
	return b
}

func (f *fields) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersion(f.number()), ID: f.bytes(), Addr: f.bytes()}
}

func (f *fields) end() error {
	if f.truncated || len(f.rest) > 0 {
		return fmt.Errorf("%w: malformed append request or response", peernet.ErrFrame)
	}
	return nil
}
