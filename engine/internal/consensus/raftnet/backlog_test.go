// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet/raftnettest"
)

// A follower behind a slow link receives a backlog of large entries, in order, without a request that would time out.
func TestBacklogOverSlowLink(t *testing.T) {
	const bytesPerSecond = 10_000_000 / 8
	synctest.Test(t, func(t *testing.T) {
		const first = 100
		var backlog []*raft.Log
		data := make([]byte, 500_000)
		for i := range uint64(32) {
			backlog = append(backlog, &raft.Log{Index: first + i, Term: 1, Data: data})
		}
		has := uint64(first - 1)
		v := newVoter()
		defer v.close()
		receive := func(rpc raft.RPC) {
			req := rpc.Command.(*raft.AppendEntriesRequest)
			takes := time.Duration(len(req.Entries)*len(data)) * time.Second / bytesPerSecond
			if takes >= raftTimeout || req.PrevLogEntry != has || req.Entries[0].Index != has+1 {
				t.Errorf("a request after entry %d takes %v, and the follower has entry %d", req.PrevLogEntry, takes, has)
			}
			time.Sleep(takes)
			has += uint64(len(req.Entries))
			rpc.Respond(&raft.AppendEntriesResponse{Term: req.Term, Success: true}, nil)
		}
		go func() {
			for {
				select {
				case rpc := <-v.Consumer():
					receive(rpc)
				case <-v.ctx.Done():
					return
				}
			}
		}()
		for len(backlog) > 0 {
			req := &raft.AppendEntriesRequest{RPCHeader: raftnettest.Header("a"), Term: 1, PrevLogEntry: backlog[0].Index - 1, PrevLogTerm: 1, Entries: backlog}
			if err := v.AppendEntries("b", "b", req, new(raft.AppendEntriesResponse)); err != nil {
				t.Fatal(err)
			}
			if reported := req.Entries[len(req.Entries)-1].Index; reported != has {
				t.Fatalf("raft is told of entry %d, and the follower has %d", reported, has)
			}
			backlog = backlog[has+1-backlog[0].Index:]
		}
	})
}

// After a full batch, the backlog continues with entries from the log, but only with those read while this server was
// the leader.
func TestBacklog(t *testing.T) {
	for name, tc := range map[string]struct {
		passed, size     int    // the number of entries in raft's request, and the size of each entry in bytes
		last, unreadable uint64 // in the log
		deposed          bool
		want             []uint64 // the last index of each request
	}{
		"empty":             {last: 100, want: []uint64{0}},
		"not a full batch":  {passed: 5, size: 1, last: 100, want: []uint64{5}},
		"small entries":     {passed: 32, size: 1, last: 2000, want: []uint64{32, 32 + maxEntries, 2000}},
		"large entries":     {passed: 32, size: 50, last: 70, want: []uint64{20, 40, 60, 70}},
		"above the limit":   {passed: 2, size: 5000, last: 2, want: []uint64{1, 2}},
		"a compacted entry": {passed: 32, size: 1, last: 100, unreadable: 40, want: []uint64{32, 39}},
		"deposed":           {passed: 32, size: 1, last: 100, deposed: true, want: []uint64{32}},
	} {
		limit, data := 1024, make([]byte, tc.size)
		tr := &Transport{dependencies: dependencies{
			replicates: func(raft.ServerID, uint64) bool { return !tc.deposed },
			state: &leaderState{
				last: func() uint64 { return tc.last }, commit: func() uint64 { return 0 },
				entry: func(index uint64, e *raft.Log) error {
					if *e = (raft.Log{Index: index, Term: term, Data: data}); index == tc.unreadable {
						return raft.ErrLogNotFound
					}
					return nil
				},
			},
		}}
		b := tr.newBacklog("b", appendOf(0, tc.passed, tc.size))
		var got []uint64
		has := position{Term: term}
		for part := b.next(limit); part != nil; part = b.next(limit) {
			if (position{Term: part.PrevLogTerm, Index: part.PrevLogEntry}) != has || len(part.Entries) > 0 && part.Entries[0].Index != has.Index+1 {
				t.Errorf("%s: a request follows entry %d, and the follower has %v", name, part.PrevLogEntry, has)
			}
			has = endOf(part)
			got = append(got, has.Index)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: requests up to %v, want %v", name, got, tc.want)
		}
	}
}
