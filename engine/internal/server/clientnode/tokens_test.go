// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
)

// aclServers maps servers to their default policy: "allow", "deny" or "off". Any other server is unreachable.
type aclServers struct{ sync.Map }

// RoundTrip implements http.RoundTripper.
func (s *aclServers) RoundTrip(req *http.Request) (*http.Response, error) {
	policy, ok := s.Load(req.URL.Host)
	if !ok {
		return nil, http.ErrServerClosed
	}
	w := httptest.NewRecorder()
	switch {
	case req.URL.Path == "/v1/status/leader":
		fmt.Fprint(w, `"leader"`)
	case req.URL.Path != "/v1/acl/token/self":
	case policy == "off":
		w.WriteHeader(http.StatusUnauthorized)
	default:
		fmt.Fprintf(w, `{"AgentACLDefaultPolicy": %q}`, policy)
	}
	return w.Result(), nil
}

func TestClientACLModeNeverRegresses(t *testing.T) {
	for _, outdated := range []string{"off", "allow"} {
		synctest.Test(t, func(t *testing.T) {
			servers, a := &aclServers{}, &tokenCache{}
			a.relay = &relay.Relay{Context: t.Context(), Servers: func() []string { return []string{"follower", "leader"} }, Transport: servers, Logger: hclog.NewNullLogger()}
			expect := func(when string, want bool) {
				t.Helper()
				on, _ := a.On()
				id, err := a.Who(t.Context(), "")
				if got := !on || err == nil && (id == nil || id.May(acl.Service, "web", acl.Write)); got != want {
					t.Errorf("follower reports %q, %s: anonymous access is %v (%v)", outdated, when, got, err)
				}
			}
			servers.Store("follower", outdated)
			expect("no leader since the start", false)
			servers.Store("leader", "deny")
			expect("the leader denies", false)
			servers.Store("leader", outdated)
			time.Sleep(resolvedTime)
			expect("the leader agrees", true)
			servers.Clear()
			time.Sleep(resolvedTime)
			expect("all servers are down", true)
			a.observe(http.Header{"X-Consul-Default-Acl-Policy": {"deny"}})
			servers.Store("follower", outdated)
			expect("a forwarded response showed deny", false)
		})
	}
}
