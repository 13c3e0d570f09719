// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package upstream

import (
	"testing"
	"testing/iotest"
	"time"

	"github.com/hashicorp/raft"
)

func TestTermStartsWithTimedNoop(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		s.lead()
		var e raft.Log
		must(t, s.disk.GetLog(2, &e))
		if e.Type != raft.LogNoop || e.Term != s.CurrentTerm() || e.AppendedAt.IsZero() {
			t.Errorf("the term starts with %+v", e)
		}
	})
}

func TestUnreadSnapshotChangesNothing(t *testing.T) {
	run(t, func(t *testing.T, s *server) {
		req, response := snapshot(2, 5), make(chan raft.RPCResponse, 1)
		req.Leader = []byte("\x00outline")
		s.peers.requests <- raft.RPC{Command: req, Reader: iotest.ErrReader(errInjected), RespChan: response}
		advance(time.Millisecond)
		address, _ := s.LeaderWithID()
		if accepted(response) || address != "a:1" || s.AppliedIndex() != 0 || s.disk.GetLog(1, new(raft.Log)) != nil {
			t.Errorf("b follows %q, and has applied %d", address, s.AppliedIndex())
		}
	})
}
