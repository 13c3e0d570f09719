// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet/raftnettest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// Raft has no such metric, so this fails unless preVote measures it.
func TestPreVotesAreMeasured(t *testing.T) {
	sink := telemetry.Process()
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t, time.Second)
		req := &raft.RequestPreVoteRequest{RPCHeader: raftnettest.Header("c"), Term: 3, LastLogTerm: 2, LastLogIndex: 9}
		if err := w.others.RequestPreVote("b", "b", req, new(raft.RequestPreVoteResponse)); err != nil {
			t.Fatal(err)
		}
	})
	page := httptest.NewRecorder()
	sink.Prometheus().ServeHTTP(page, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil))
	if want := "raft_rpc_requestPreVote_count"; !strings.Contains(page.Body.String(), want) {
		t.Errorf("the metrics lack %s", want)
	}
}
