// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"encoding/json"
	"errors"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// The local disk rates are printed only if the agent's node is among the nodes shown.
func TestQueryRates(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "agent.sock")
	l, err := agentapi.Listen(socket)
	if err != nil {
		t.Fatal(err)
	}
	st := agentapi.Status{Node: "a", Spec: &agentapi.Spec{Cluster: agentapi.Cluster{ID: "c1"}},
		Rates: &agentapi.Rates{At: time.Unix(0, 0), Enough: true, Verdict: "the side disk takes 500 writes"}}
	srv := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(st)
	})}
	done := make(chan error, 1)
	go func() { done <- srv.Serve(l) }()
	t.Cleanup(func() {
		_ = srv.Close() // no request is in flight
		if err := <-done; !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
	})
	line := func(nodes ...nodeStatus) string {
		t.Helper()
		r, err := queryRates(t.Context(), socket, nodes)
		var b strings.Builder
		if err != nil || r.print(&b) != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(b.String())
	}
	ours := nodeStatus{Name: "a", cluster: "c1"}
	if got, want := line(nodeStatus{Name: "b", cluster: "c1"}, ours), "the disks of a: the side disk takes 500 writes (measured 1970-01-01T00:00:00Z)"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	st.Rates.Enough = false
	if got := line(ours); !strings.HasPrefix(got, "the disks of a: too slow: ") {
		t.Error(got)
	}
	if got := line(nodeStatus{Name: "a", cluster: "c2"}); got != "" {
		t.Errorf("node of another cluster: got %q, want no output", got)
	}
	st.Rates = nil
	if got := line(ours); got != "" {
		t.Errorf("unmeasured disks: got %q, want no output", got)
	}
	if _, err := queryRates(t.Context(), socket+"2", nil); err == nil {
		t.Error("missing agent socket: got no error")
	}
}
