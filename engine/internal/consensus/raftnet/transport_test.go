// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet/raftnettest"
)

func newPipeTransport(stream *raftnettest.Pipes) *raft.NetworkTransport {
	return raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: stream, MaxPool: 2, Timeout: 10 * time.Second})
}

// A TimeoutNow request is delivered promptly or refused, never queued. Otherwise raft would act on it after its disk
// recovers, and depose the current leader. The test fails if the request is queued like the others.
func TestTimeoutNowIsNeverQueued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stalled atomic.Bool
		heard := make(chan struct{}, 1) // one is enough
		from, to := raftnettest.NewPipes("a"), raftnettest.NewPipes("b")
		from.To = to
		peer, inner := newPipeTransport(from), newPipeTransport(to)
		defer func() { _ = peer.Close(); peer.CloseStreams() }()
		tr := newTransport(inner, dependencies{lease: newLease("b"), stalled: stalled.Load,
			following: func() (uint64, raft.ServerID) { return 6, "c" },
			onLeader: func() {
				select {
				case heard <- struct{}{}:
				default:
				}
			}})
		defer func() { _ = tr.Close() }()
		stand := func() error {
			return peer.TimeoutNow("b", inner.LocalAddr(), &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("a")}}, &raft.TimeoutNowResponse{})
		}
		refused := func(when string) {
			t.Helper()
			if err := stand(); err == nil || !strings.Contains(err.Error(), errStalledNode.Error()) {
				t.Errorf("%s: %v", when, err)
			}
		}

		refused("raft's main loop is blocked")
		stalled.Store(true)
		refused("every disk hangs")
		stalled.Store(false)

		// An append from a newer leader is already waiting for the main loop.
		appended := make(chan error, 1) // one response
		go func() {
			appended <- peer.AppendEntries("b", inner.LocalAddr(), &raft.AppendEntriesRequest{
				RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("a"), Addr: []byte("127.0.0.1:1")}, Term: 7, PrevLogEntry: 1,
			}, &raft.AppendEntriesResponse{})
		}()
		<-heard
		synctest.Wait()
		if h := tr.Leader(); h != (Claim{Term: 7, ID: "a", Addr: "127.0.0.1:1"}) {
			t.Errorf("Leader() = %+v", h)
		}
		refused("another request waits")

		// The main loop resumes. It receives the waiting append, and no TimeoutNow request.
		rpc := <-tr.Consumer()
		if _, ok := rpc.Command.(*raft.AppendEntriesRequest); !ok {
			t.Fatalf("the loop got %T", rpc.Command)
		}
		rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
		if err := <-appended; err != nil {
			t.Error(err)
		}
		taken := make(chan raft.RPC, 1) // one request
		go func() { taken <- <-tr.Consumer() }()
		go func() {
			rpc := <-taken
			if _, ok := rpc.Command.(*raft.TimeoutNowRequest); !ok {
				t.Errorf("the loop got %T", rpc.Command)
			}
			rpc.Respond(&raft.TimeoutNowResponse{}, nil)
		}()
		if err := stand(); err != nil {
			t.Errorf("with a running main loop: %v", err)
		}
	})
}

// A node whose disks all hang requests no votes, because it could not lead.
func TestStalledNodeAsksForNoVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVoter()
		defer v.close()
		v.stalls.Store(true)
		for name, ask := range map[string]func() error{
			"vote": func() error {
				return v.RequestVote("b", "b", &raft.RequestVoteRequest{RPCHeader: raftnettest.Header("b")}, &raft.RequestVoteResponse{})
			},
			"pre-vote": func() error {
				return v.RequestPreVote("b", "b", &raft.RequestPreVoteRequest{RPCHeader: raftnettest.Header("b")}, &raft.RequestPreVoteResponse{})
			},
		} {
			asked := make(chan error, 1)
			go func() { asked <- ask() }()
			synctest.Sleep(testLease) // votes are delayed after a start
			select {
			case err := <-asked:
				if !errors.Is(err, errStalledNode) {
					t.Errorf("%s: %v", name, err)
				}
			case rpc := <-v.Consumer():
				t.Errorf("%s: the request was sent", name)
				rpc.Respond(nil, nil)
			}
		}
	})
}
