// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/applied"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// Raft sees one failure however long a follower is down, so its backoff stays short.
func TestFailedAppendWaitsForFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var deposed atomic.Bool
		tr := &Transport{ctx: t.Context(), appends: newAppendConns(), dependencies: dependencies{
			applied:    applied.NewTracker(new(Handle)),
			lease:      newLease("a"),
			dial:       func(context.Context, peernet.Peer, peernet.Kind) (net.Conn, error) { return nil, net.ErrClosed },
			replicates: func(raft.ServerID, uint64) bool { return !deposed.Load() },
		}}
		for i, release := range []func(){func() { tr.lease.acked("b", 1, time.Now(), 0) }, func() { deposed.Store(true) }} {
			result := make(chan error, 1)
			go func() { result <- tr.AppendEntries("b", "b", sampleAppend(1), new(raft.AppendEntriesResponse)) }()
			time.Sleep(time.Minute)
			if len(result) > 0 {
				t.Fatalf("case %d: the append returned while the follower was down", i)
			}
			release()
			time.Sleep(2 * reconnectPoll)
			if len(result) == 0 || <-result == nil {
				t.Fatalf("case %d: the failure was not reported", i)
			}
		}
	})
}

// Raft retries without a backoff while it shuts down. If a failure took no time, a pending leadership transfer would spin.
func TestClosedTransportFailsAfterPause(t *testing.T) {
	for name, send := range map[string]func(*Transport) error{
		"append": func(tr *Transport) error {
			return tr.AppendEntries("b", "b", sampleAppend(1), new(raft.AppendEntriesResponse))
		},
		"snapshot": func(tr *Transport) error {
			return tr.InstallSnapshot("b", "b", new(raft.InstallSnapshotRequest), new(raft.InstallSnapshotResponse), strings.NewReader(""))
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			tr := newTransport(raft.NewNetworkTransport(closedStream{}, 1, time.Second, io.Discard), dependencies{lease: newLease("a")})
			if err := tr.Close(); err != nil {
				t.Fatal(err)
			}
			start := time.Now()
			if err := send(tr); err == nil || time.Since(start) != closedPause {
				t.Errorf("%s: got %v after %v, want an error after %v", name, err, time.Since(start), closedPause)
			}
			time.Sleep(time.Second) // raft's listener may be in its own backoff
		})
	}
}

// closedStream neither accepts nor opens connections.
type closedStream struct{}

func (closedStream) Accept() (net.Conn, error) { return nil, net.ErrClosed }
func (closedStream) Close() error              { return nil }
func (closedStream) Addr() net.Addr            { return peernet.Addr("a") }
func (closedStream) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	return nil, net.ErrClosed
}

// The leader does not wait for raft's next heartbeat to notice that a follower has restarted.
func TestFailedFollowerIsRedialed(t *testing.T) {
	for name, tc := range map[string]struct {
		err      error
		interval time.Duration
	}{
		"closed port":      {syscall.ECONNREFUSED, minRedial},
		"failed handshake": {peernet.ErrFrame, maxRedial},
	} {
		synctest.Test(t, func(t *testing.T) {
			const down = time.Minute
			start, dials := time.Now(), 0
			tr := &Transport{ctx: t.Context(), appends: newAppendConns(), dependencies: dependencies{
				applied:    applied.NewTracker(new(Handle)),
				lease:      newLease("a"),
				replicates: func(raft.ServerID, uint64) bool { return time.Since(start) < 2*down },
				dial: func(context.Context, peernet.Peer, peernet.Kind) (net.Conn, error) {
					if dials++; time.Since(start) < down {
						return nil, tc.err
					}
					conn, _ := net.Pipe()
					return conn, nil
				},
			}}
			if err := tr.AppendEntries("b", "b", sampleAppend(1), new(raft.AppendEntriesResponse)); !errors.Is(err, tc.err) {
				t.Errorf("%s: %v", name, err)
			}
			if late := time.Since(start) - down; late < 0 || late > tc.interval+reconnectPoll || dials > int(down/tc.interval)+10 {
				t.Errorf("%s: noticed %v after the return, with %d dials", name, late, dials)
			}
		})
	}
}

// Only cancellation ends a handshake early, so an attempt that is out of time must cancel its dial.
func TestRedialCancelsItsDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := &Transport{ctx: t.Context(), dependencies: dependencies{
			dial: func(ctx context.Context, to peernet.Peer, _ peernet.Kind) (net.Conn, error) {
				return blackHole{}.Dial(ctx, to.Addr)
			},
		}}
		start := time.Now()
		if err := tr.redial(peernet.Peer{ID: "b", Addr: "b"}); !errors.Is(err, context.Canceled) || time.Since(start) != maxRedial {
			t.Errorf("redial returned %v after %v, want it to be canceled after %v", err, time.Since(start), maxRedial)
		}
	})
}
