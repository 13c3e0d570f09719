// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"encoding/binary"
	"net"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// passOn brings a consistent read to the leader as a server does that is in a term. The answer goes to the call that it returns.
func (l *led) passOn(id string, term uint64) *call {
	c := &call{kind: callConsistentRead, done: make(chan struct{}, 1)}
	body := append(kv.AppendQuery(nil, &kv.Query{Kind: kv.QueryGet, Key: "k"}), vouched)
	l.lead(c.kind, append(binary.AppendUvarint(body, term), id...), sink{call: c, kind: c.kind})
	synctest.Wait()
	return c
}

// TestVouchedRead: a leader answers a consistent read without asking anybody where who passes it on is a majority with it, and in its term.
func TestVouchedRead(t *testing.T) {
	bubble(t, func(t *testing.T, l *led) {
		l.elect()
		l.holdBack(isAppend)
		term := l.raft.CurrentTerm()
		var waiting []*call
		for _, c := range []struct {
			name   string
			voters []raft.ServerID
			id     string
			term   uint64
			want   bool
		}{
			{"two voters", []raft.ServerID{"a", "b"}, "b", term, true},
			{"three voters", []raft.ServerID{"a", "b", "c"}, "b", term, true},
			{"four voters, of which two are no majority", []raft.ServerID{"a", "b", "c", "d"}, "b", term, false},
			{"the leader has no vote", []raft.ServerID{"b", "c"}, "b", term, false},
			{"who asks has no vote", []raft.ServerID{"a", "b"}, "c", term, false},
			{"the leader itself", []raft.ServerID{"a", "b"}, "a", term, false},
			{"it may have voted for another", []raft.ServerID{"a", "b"}, "b", term + 1, false},
			{"it has not heard of the leader yet", []raft.ServerID{"a", "b"}, "b", term - 1, false},
			{"it has no raft yet", []raft.ServerID{"a", "b"}, "b", 0, false},
		} {
			l.lease.setVoters(c.voters)
			asked := l.passOn(c.id, c.term)
			if got := len(asked.done) > 0; got != c.want {
				t.Errorf("%s: answered at once: %t", c.name, got)
			}
			if !c.want {
				waiting = append(waiting, asked)
			}
		}
		l.lease.setVoters([]raft.ServerID{"a", "b"})
		l.holdBack(func(any) bool { return false })
		l.release()
		for _, c := range waiting {
			if <-c.done; c.reply.out != outcomeOK {
				t.Errorf("a read that had to wait: %+v", c.reply)
			}
		}
	})
}

// TestNoVouchedReadAfterVote: a leader that has voted for the next one answers no read, though a server that knows of none yet vouches for it.
func TestNoVouchedReadAfterVote(t *testing.T) {
	bubble(t, func(t *testing.T, l *led) {
		l.elect()
		term := l.raft.CurrentTerm()
		req := &raft.RequestVoteRequest{RPCHeader: header("b"), Term: term + 1, LastLogIndex: 100, LastLogTerm: term, LeadershipTransfer: true}
		var resp raft.RequestVoteResponse
		if err := l.peer.RequestVote("a", "a", req, &resp); err != nil || !resp.Granted {
			t.Fatalf("a does not vote: %+v, %v", resp, err)
		}
		if c := l.passOn("b", term); len(c.done) > 0 && c.reply.out == outcomeOK {
			t.Error("a read was answered by a server that had voted for another")
		}
	})
}

// TestVouchForFirstVersion: a leader that knows no vouching refuses the question, once, and is then asked for what it knows.
func TestVouchForFirstVersion(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		leader := leading(t, 1, 10)
		n := follower(t, func(conn net.Conn) { firstVersion(t, leader, conn) })
		for range 2 {
			got, _, err := n.Read(t.Context(), "default", kv.Query{Kind: kv.QueryGet, Key: "a/0000"}, contract.Consistent)
			if err != nil || !got.Found {
				t.Errorf("%+v, %v", got, err)
			}
		}
		if l := n.partitions["default"].mu.links[peernet.Peer{Addr: "leader"}]; l.mu.nextID != 2 || !l.mu.plain {
			t.Errorf("%d requests for two reads", l.mu.nextID)
		}
	})
}
