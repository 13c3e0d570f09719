// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

// Raft limits an append by its number of entries. No such limit suits both large entries on a slow link and small entries
// on a link with high latency. The transport therefore limits requests in bytes: it splits a large append, and extends a
// small one with further entries from the log. To report the follower's progress, it overwrites raft's request with the
// last one that was acknowledged.

// BatchEntries is the value for raft's MaxAppendEntries. Raft reads that many entries per batch, whatever their size.
const BatchEntries = 32

// partsTime is how long sendInParts keeps sending before it reports progress to raft.
const partsTime = time.Second

// leaderState reads the log and the commit index, as raft's replication does. After reading, the caller must check that
// this server still leads the same term. Otherwise the values may come from another leader.
type leaderState struct {
	entry        func(index uint64, into *raft.Log) error
	last, commit func() uint64
}

// A backlog yields consecutive requests for one follower.
type backlog struct {
	t       *Transport
	id      raft.ServerID
	request raft.AppendEntriesRequest // the next one; Entries are those that were read and not yet sent
	end     uint64                    // the last index to send
	started bool
}

// newBacklog starts with raft's append. If that is a full batch, the backlog extends to the end of the log.
func (t *Transport) newBacklog(id raft.ServerID, req *raft.AppendEntriesRequest) backlog {
	b := backlog{t: t, id: id, request: *req, end: endOf(req).Index}
	if t.state != nil && len(req.Entries) >= BatchEntries {
		b.request.Entries, b.end = slices.Clip(req.Entries), t.state.last()
	}
	return b
}

// next returns a request of at most limit bytes, or nil after the last one. The follower may reject the first request, so
// that one is never extended with entries from the log.
func (b *backlog) next(limit int) *raft.AppendEntriesRequest {
	if b.started {
		if b.refill(limit); len(b.request.Entries) == 0 {
			return nil
		}
	}
	part := b.request
	n := fitting(part.Entries, limit)
	part.Entries, b.request.Entries = part.Entries[:n], part.Entries[n:]
	end := endOf(&part)
	b.request.PrevLogEntry, b.request.PrevLogTerm, b.started = end.Index, end.Term, true
	return &part
}

// refill reads up to limit bytes from the log, and updates the commit index.
func (b *backlog) refill(limit int) {
	if b.t.state == nil || b.request.PrevLogEntry >= b.end {
		return
	}
	entries := b.request.Entries
	limit -= sizeOf(entries)
	for index := endOf(&b.request).Index + 1; index <= b.end && limit > 0 && len(entries) < maxEntries; index++ {
		e := new(raft.Log)
		if b.t.state.entry(index, e) != nil {
			break // raft reads it next, and sends a snapshot or reports the error
		}
		entries, limit = append(entries, e), limit-len(e.Data)
	}
	if commit := b.t.state.commit(); b.t.replicates(b.id, b.request.Term) {
		b.request.Entries, b.request.LeaderCommitIndex = entries, commit
	}
}

// sendInParts sends a backlog one request at a time. The size limit starts at contract.MaxEntryBytes, and doubles with
// each request up to windowBytes.
//
// send stores the follower's response in resp. After a success, req is the last request that the follower acknowledged.
func (t *Transport) sendInParts(id raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, send func(*raft.AppendEntriesRequest) error) error {
	if len(req.Entries) == 0 {
		return send(req)
	}
	b, start := t.newBacklog(id, req), time.Now()
	for limit := contract.MaxEntryBytes; time.Since(start) < partsTime || !b.started; limit = min(2*limit, windowBytes) {
		part := b.next(limit)
		if part == nil {
			break
		}
		if err := send(part); err != nil || !resp.Success {
			return err
		}
		*req = *part
	}
	return nil
}

// endOf returns where a follower's log matches the leader's once it has accepted a request.
func endOf(req *raft.AppendEntriesRequest) position {
	if n := len(req.Entries); n > 0 {
		return position{Term: req.Entries[n-1].Term, Index: req.Entries[n-1].Index}
	}
	return position{Term: req.PrevLogTerm, Index: req.PrevLogEntry}
}

// fitting returns how many leading entries fit into limit bytes. The first entry always fits.
func fitting(entries []*raft.Log, limit int) int {
	for i, e := range entries {
		if limit -= len(e.Data); limit < 0 && i > 0 {
			return i
		}
	}
	return len(entries)
}

func sizeOf(entries []*raft.Log) (bytes int) {
	for _, e := range entries {
		bytes += len(e.Data)
	}
	return bytes
}
