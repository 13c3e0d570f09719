// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"bufio"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet/raftnettest"
)

// twoEntries returns an append of the entries 2 and 3 in term 2, which continues the log of an elector.
func twoEntries() *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		RPCHeader: raftnettest.Header("a"), Term: 2, PrevLogEntry: 1, PrevLogTerm: 1,
		Entries: []*raft.Log{{Index: 2, Term: 2}, {Index: 3, Term: 2}},
	}
}

// A leader resends entries that the follower already has, after rejections that the follower's disk caused. The follower
// must not commit the former leader's entry that follows them. The test fails without limitCommit.
func TestFollowerCommitsOnlyMatchedEntries(t *testing.T) {
	for _, protocol := range []string{"raft", "appends"} {
		synctest.Test(t, func(t *testing.T) {
			b, others, _ := newElector(t, time.Hour)
			send := func(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
				return others.AppendEntries("b", "b", req, resp)
			}
			if protocol == "appends" {
				near, far := net.Pipe()
				defer near.Close()
				go func() { _ = b.ServeAppends(far) }()
				send = (&appendConn{Conn: near, r: bufio.NewReader(near)}).roundTrip
			}
			resent := twoEntries()
			resent.Term = 3
			resent.Entries = resent.Entries[:1]
			resent.LeaderCommitIndex = 3
			for _, req := range []*raft.AppendEntriesRequest{twoEntries(), resent} {
				var resp raft.AppendEntriesResponse
				if err := send(req, &resp); err != nil || !resp.Success {
					t.Fatalf("%s: %+v, %v", protocol, resp, err)
				}
			}
			if got := b.raft.Applied(); got != 2 {
				t.Errorf("%s: b applied up to entry %d, but only entry 2 matches the leader's log", protocol, got)
			}
			if got := b.LastCommit().Index; got != 3 {
				t.Errorf("%s: readiness sees the commit index %d, want the leader's 3", protocol, got)
			}
		})
	}
}
