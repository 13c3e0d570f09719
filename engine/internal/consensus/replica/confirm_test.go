// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet/raftnettest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// passOn forwards a consistent read to the leader, with the confirmation of server id in the given term. The returned
// call receives the reply.
func (l *testLeader) passOn(id string, term uint64) *forward.Call {
	c := l.calls.Read(&kv.Query{Kind: kv.QueryGet, Key: "k"}, contract.Consistent, time.Minute)
	c.Confirm(term, id)
	c.Serve(l.Replica)
	synctest.Wait()
	return c
}

// A leader serves a consistent read without a round trip if the forwarding server is in the same term and the two form
// a majority.
func TestReadConfirmedByForwarder(t *testing.T) {
	bubble(t, func(t *testing.T, l *testLeader) {
		l.elect()
		l.holdBack(isAppend)
		term := l.raft.CurrentTerm()
		var waiting []*forward.Call
		for _, c := range []struct {
			name string
			id   string
			term uint64
			want bool
		}{
			{"two voters", "b", term, true},
			{"forwarded by a non-voter", "c", term, false},
			{"the leader itself", "a", term, false},
			{"it may have voted for another", "b", term + 1, false},
			{"it has not heard of the leader yet", "b", term - 1, false},
			{"it has no raft yet", "b", 0, false},
		} {
			asked := l.passOn(c.id, c.term)
			if got := len(asked.Done) > 0; got != c.want {
				t.Errorf("%s: served immediately: %t", c.name, got)
			}
			if !c.want {
				waiting = append(waiting, asked)
			}
		}
		l.holdBack(func(any) bool { return false })
		l.release()
		for _, c := range waiting {
			if <-c.Done; c.Reply.Outcome != forward.OK {
				t.Errorf("a read that had to wait: %+v", c.Reply)
			}
		}
	})
}

// A leader that has voted for its successor serves no read, even with the confirmation of a server that is still in the
// old term.
func TestNoForwarderConfirmationAfterVote(t *testing.T) {
	bubble(t, func(t *testing.T, l *testLeader) {
		l.elect()
		term := l.raft.CurrentTerm()
		req := &raft.RequestVoteRequest{RPCHeader: raftnettest.Header("b"), Term: term + 1, LastLogIndex: 100, LastLogTerm: term, LeadershipTransfer: true}
		var resp raft.RequestVoteResponse
		if err := l.peer.RequestVote("a", "a", req, &resp); err != nil || !resp.Granted {
			t.Fatalf("a does not vote: %+v, %v", resp, err)
		}
		if c := l.passOn("b", term); len(c.Done) > 0 && c.Reply.Outcome == forward.OK {
			t.Error("a read was served by a server that had voted for another")
		}
	})
}
