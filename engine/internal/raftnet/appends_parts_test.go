// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/raftnet/raftnettest"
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
			backlog = backlog[len(req.Entries):]
		}
	})
}
