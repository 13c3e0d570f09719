// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
)

// Raft sees one failure however long a follower is down, so its backoff stays short.
func TestFailedAppendWaitsForFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var deposed atomic.Bool
		tr := &Transport{ctx: t.Context(), appends: newAppendConns(), dependencies: dependencies{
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
