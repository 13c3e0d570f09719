// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
)

// partsTime is how long sendInParts keeps sending before it reports progress to raft.
const partsTime = time.Second

// sendInParts sends an append in parts that are bounded in bytes. Raft bounds it in entries only, so on a slow link
// it would exceed raftTimeout on every attempt. Parts start at the size of the largest entry and double.
//
// send stores the follower's response in resp. After a success, req.Entries holds the entries that the follower
// acknowledged, which is where raft reads the follower's progress from.
func sendInParts(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, send func(*raft.AppendEntriesRequest) error) error {
	if fitting(req.Entries, contract.MaxEntryBytes) == len(req.Entries) {
		return send(req)
	}
	part, sent, start := *req, 0, time.Now()
	for limit := contract.MaxEntryBytes; sent == 0 || sent < len(req.Entries) && time.Since(start) < partsTime; limit *= 2 {
		rest := req.Entries[sent:]
		part.Entries = rest[:fitting(rest, limit)]
		if err := send(&part); err != nil || !resp.Success {
			return err
		}
		sent += len(part.Entries)
		part.PrevLogEntry, part.PrevLogTerm = req.Entries[sent-1].Index, req.Entries[sent-1].Term
	}
	req.Entries = req.Entries[:sent]
	return nil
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
