// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet/raftnettest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// expectSilence fails unless the transport refuses all requests of term 2. No peer reads them, so one that is sent times out.
func expectSilence(t *testing.T, b *Transport) {
	t.Helper()
	var appended raft.AppendEntriesResponse
	if err := b.AppendEntries("a", "a", &raft.AppendEntriesRequest{RPCHeader: b.header(), Term: 2}, &appended); !errors.Is(err, errGivenUp) {
		t.Errorf("a heartbeat returned %v", err)
	}
	err := b.AppendEntries("a", "a", &raft.AppendEntriesRequest{RPCHeader: b.header(), Term: 2, PrevLogEntry: 1}, &appended)
	if err != nil || appended.Success || appended.Term <= 2 {
		t.Errorf("an append returned %+v, %v", appended, err)
	}
	var installed raft.InstallSnapshotResponse
	err = b.InstallSnapshot("a", "a", &raft.InstallSnapshotRequest{RPCHeader: b.header(), Term: 2}, &installed, strings.NewReader(""))
	if err != nil || installed.Success || installed.Term <= 2 {
		t.Errorf("a snapshot returned %+v, %v", installed, err)
	}
}

// The transport has no raft here, as if the main loop hung. The test fails if HasGivenUp returns false.
func TestNothingIsSentAfterGivingUp(t *testing.T) {
	for name, cause := range map[string]func(b *Transport, others *raft.NetworkTransport){
		"the replica gives up": func(b *Transport, _ *raft.NetworkTransport) { b.GiveUp(2) },
		"another server leads": func(b *Transport, _ *raft.NetworkTransport) {
			b.Observe(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: raftnettest.Header("c"), Term: 3}})
		},
		"a follower has a newer term": func(b *Transport, others *raft.NetworkTransport) {
			go func() { rpc := <-others.Consumer(); rpc.Respond(&raft.AppendEntriesResponse{Term: 3}, nil) }()
			_ = b.AppendEntries("c", "c", &raft.AppendEntriesRequest{RPCHeader: b.header(), Term: 2}, new(raft.AppendEntriesResponse))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				own := raftnettest.NewPipes("b")
				own.To = raftnettest.NewPipes("a")
				others := newPipeTransport(own.To)
				defer func() { _ = others.Close() }()
				notified := 0
				b := New(Options{Self: peernet.Peer{ID: "b", Addr: "b"}, Raft: new(Handle), Stream: own, OnLeader: func() { notified++ }, Logger: hclog.NewNullLogger()})
				defer func() { _ = b.Close(); b.CloseStreams() }()

				cause(b, others)
				expectSilence(t, b)
				if notified != 1 || b.HasGivenUp(3) {
					t.Errorf("the replica was notified %d times; the next term is given up too: %t", notified, b.HasGivenUp(3))
				}
			})
		})
	}
}

// Raft's goroutines keep sending while a former leader waits to store the newer term.
func TestFollowerSendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _, _ := newElector(t, time.Hour)
		expectSilence(t, b)
	})
}

// A sole voter needs no heartbeats to remain the leader, so only the refused append in place of its pipeline ends its term.
func TestSoleVoterLeadsAgainAfterGivingUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, time.Second)
		r := p.leader.raft.Load()
		term := r.CurrentTerm()
		p.leader.GiveUp(term)
		time.Sleep(5 * time.Second)
		if r.State() != raft.Leader || r.CurrentTerm() != term+1 {
			t.Fatalf("a gave up term %d, and is a %v in term %d", term, r.State(), r.CurrentTerm())
		}
		p.expectIdle("in the next term")
	})
}
