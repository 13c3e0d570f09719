// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet/raftnettest"
)

// countedPipes counts the connections that it opens.
type countedPipes struct {
	*raftnettest.Pipes
	dials atomic.Int32
}

// Dial implements raft.StreamLayer.
func (p *countedPipes) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	p.dials.Add(1)
	return p.Pipes.Dial(to, timeout)
}

// The request for an election uses the connection of a heartbeat that returns soon, and otherwise opens its own.
func TestElectionRequestWaitsForHeartbeat(t *testing.T) {
	for name, tc := range map[string]struct {
		roundTrip time.Duration
		dials     int32
	}{
		"the heartbeat returns in time": {heartbeatWait / 2, 1},
		"the heartbeat is overdue":      {2 * heartbeatWait, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				from := &countedPipes{Pipes: raftnettest.NewPipes("a")}
				from.To = raftnettest.NewPipes("b")
				follower := newPipeTransport(from.To)
				defer func() { _ = follower.Close() }()
				follower.SetHeartbeatHandler(func(rpc raft.RPC) {
					time.Sleep(tc.roundTrip)
					rpc.Respond(&raft.AppendEntriesResponse{Term: 1, Success: true}, nil)
				})
				inner := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: from, MaxPool: raftPool, Timeout: raftTimeout})
				leader := newTransport(inner, dependencies{lease: newLease("a")})
				defer func() { _ = leader.Close(); leader.CloseStreams() }()

				var wg sync.WaitGroup
				defer wg.Wait()
				wg.Go(func() {
					heartbeat := &raft.AppendEntriesRequest{RPCHeader: raftnettest.Header("a"), Term: 1}
					if err := leader.send("b", "b", heartbeat, new(raft.AppendEntriesResponse)); err != nil {
						t.Errorf("the heartbeat failed: %v", err)
					}
				})
				wg.Go(func() {
					rpc := <-follower.Consumer()
					rpc.Respond(&raft.TimeoutNowResponse{}, nil)
				})
				synctest.Wait()

				if err := leader.ForceElection(raft.Server{ID: "b", Address: "b"}); err != nil {
					t.Errorf("the request failed: %v", err)
				}
				if got := from.dials.Load(); got != tc.dials {
					t.Errorf("the leader opened %d connections, want %d", got, tc.dials)
				}
			})
		})
	}
}
