// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

func TestPeer(t *testing.T) {
	for _, p := range []peernet.Peer{{ID: "b", Addr: "127.0.0.1:8300"}, {ID: "b.7c1e90d2", Addr: "[::1]:8300"}, {ID: "b", Addr: ""}} {
		if got := peerOf(target(raft.ServerID(p.ID), raft.ServerAddress(p.Addr))); got != p {
			t.Errorf("%+v became %+v", p, got)
		}
		if node := peernet.NodeOf(p.ID); node != "b" {
			t.Errorf("%s is of node %q", p.ID, node)
		}
	}
}

// blackHole is a network that drops every attempt to connect.
type blackHole struct{ peernet.Network }

func (blackHole) Dial(ctx context.Context, _ string) (net.Conn, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// TestCloseAbortsDials checks that an unreachable server does not delay raft's shutdown.
func TestCloseAbortsDials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux := peernet.NewMux(peernet.Options{ClusterID: "c", Node: "a", Network: blackHole{}, Logger: hclog.NewNullLogger()})
		defer mux.Close()
		s := NewStream(mux.Endpoint("default"), peernet.Peer{ID: "a", Addr: "a"})
		time.AfterFunc(time.Second, func() { _ = s.Close() })
		for _, dial := range []string{"in progress", "after Close"} {
			if _, err := s.Dial(target("b", "b"), raftTimeout); !errors.Is(err, context.Canceled) {
				t.Errorf("a dial %s returned %v, want it to be canceled", dial, err)
			}
		}
	})
}

// pipeTo is a stream whose connections go to another one.
type pipeTo struct {
	*stream
	peer *stream
}

// Dial implements raft.StreamLayer.
func (p pipeTo) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	near, far := net.Pipe()
	p.peer.receive(far)
	return near, nil
}

// TestSilentSnapshotIsAbandoned sends a snapshot slowly and then stops, without closing the connection. Without
// snapshotReader, the follower's read never returns, and the test deadlocks.
func TestSilentSnapshotIsAbandoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own := newStream(nil, "b")
		follower := New(Options{Self: peernet.Peer{ID: "b", Addr: "b"}, Raft: new(Handle), Stream: own, Logger: hclog.NewNullLogger()})
		defer func() { _ = follower.Close() }()
		leader := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: pipeTo{newStream(nil, "a"), own}, Logger: hclog.NewNullLogger()})
		defer func() { _ = leader.Close() }()

		const part, parts = 1 << 20, 4 // a part exceeds the transport's buffers
		data, sender := io.Pipe()
		defer func() { _ = sender.Close() }()
		go func() {
			_ = leader.InstallSnapshot("b", "b", &raft.InstallSnapshotRequest{Size: (parts + 1) * part}, new(raft.InstallSnapshotResponse), data)
		}()
		go func() {
			for range parts {
				_, _ = sender.Write(make([]byte, part))
				time.Sleep(raftTimeout - time.Second)
			}
		}()
		rpc := <-follower.Consumer()
		n, err := io.Copy(io.Discard, rpc.Reader)
		if err == nil || n <= (parts-1)*part {
			t.Errorf("the follower read %d bytes with the error %v, want an error after the last of %d parts", n, err, parts)
		}
		rpc.Respond(new(raft.InstallSnapshotResponse), err)
	})
}
