// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// fencedServer imitates the only server of a fenced Consul. reload responds to a reload, and reports whether it has lifted the fence.
func fencedServer(reload func(http.ResponseWriter) (lifted bool)) http.Handler {
	var lifted atomic.Bool
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/v1/operator/raft/configuration":
			fmt.Fprint(w, `{"Servers": [{"Node": "a", "Address": "127.0.0.1:8300", "Leader": true}]}`)
		case r.URL.Path == "/v1/agent/self":
			fmt.Fprintf(w, `{"Config": {"NodeName": "a"}, "DebugConfig": {"RequestLimitsWriteRate": %d}}`, map[bool]int{true: 100}[lifted.Load()])
		case r.URL.Path == "/v1/agent/reload":
			lifted.Store(reload(w))
		case lifted.Load():
			w.WriteHeader(http.StatusNotFound)
		default:
			http.Error(w, "rate limit exceeded, try again later", http.StatusServiceUnavailable)
		}
	})
}

// Holdfast may serve again only if Consul is certainly fenced, and Consul only if it certainly is not.
func TestLift(t *testing.T) {
	for name, tc := range map[string]struct {
		reload   func(http.ResponseWriter) bool
		remains  string
		complete bool
	}{
		"lifted":           {reload: func(http.ResponseWriter) bool { return true }},
		"the file remains": {reload: func(http.ResponseWriter) bool { return false }, remains: "still fenced", complete: true},
		"invalid configuration": {remains: "not confirmed", complete: true, reload: func(w http.ResponseWriter) bool {
			w.WriteHeader(http.StatusInternalServerError)
			return false
		}},
		"no response": {reload: func(http.ResponseWriter) bool { panic(http.ErrAbortHandler) }, remains: "not confirmed"},
	} {
		t.Run(name, func(t *testing.T) {
			s := httptest.NewServer(fencedServer(tc.reload))
			defer s.Close()
			fleet := Fleet{&consul{client: must(newClient(api.Config{Addresses: []string{s.URL}}))(t)}}
			fence := must(fleet.Lift(t.Context()))(t)
			if got := fence.Remains(); (got == "") != (tc.remains == "") || !strings.Contains(got, tc.remains) || fence.Complete() != tc.complete {
				t.Errorf("complete is %t, and %q remains", fence.Complete(), got)
			}
		})
	}
}

// A restart might lift the fence of a server that cannot read its files.
func TestEnforceNeedsAReload(t *testing.T) {
	s := httptest.NewServer(fencedServer(func(w http.ResponseWriter) bool {
		w.WriteHeader(http.StatusInternalServerError)
		return false
	}))
	defer s.Close()
	fleet := Fleet{&consul{client: must(newClient(api.Config{Addresses: []string{s.URL}}))(t)}}
	fence := must(fleet.Enforce(t.Context()))(t)
	if fence.Enforced() {
		t.Error("the fence counts as enforced")
	}
	if !fence.Complete() || fence.Unknown() != nil {
		t.Errorf("the server refuses writes, but does not count as fenced: %+v", fence)
	}
	if gaps := fence.Gaps(); !strings.Contains(gaps, "refuses the reload") {
		t.Errorf("the gaps are %q", gaps)
	}
}

// With the fence of a migration with an outage, the clients of Consul would read old data after a switch.
func TestEnforceNeedsTheReadRate(t *testing.T) {
	s := httptest.NewServer(fencedServer(func(http.ResponseWriter) bool { return false }))
	defer s.Close()
	fleet := Fleet{&consul{client: must(newClient(api.Config{Addresses: []string{s.URL}}))(t)}}
	if fence := must(fleet.Enforce(t.Context()))(t); fence.Enforced() || len(fence.Unsealed()) != 1 {
		t.Errorf("a server that answers reads counts as sealed: %+v", fence)
	}
}

// The reload of a single server could stop the cluster.
func TestUncoverLeavesASingleServerAlone(t *testing.T) {
	s := httptest.NewServer(fencedServer(func(http.ResponseWriter) bool { return true }))
	defer s.Close()
	fleet := Fleet{&consul{client: must(newClient(api.Config{Addresses: []string{s.URL}}))(t)}}
	for _, want := range []int{0, 1} { // the first call has to reload it, because it is fenced
		fence, unchecked, err := fleet.Uncover(t.Context())
		if err != nil || fence.Remains() != "" || len(unchecked) != want {
			t.Errorf("%q remains, and %q are unchecked, want %d: %v", fence.Remains(), unchecked, want, err)
		}
	}
}
