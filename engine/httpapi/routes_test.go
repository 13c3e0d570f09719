// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"errors"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
)

func TestRoutesAreReachable(t *testing.T) {
	for i := range routes {
		if r := &routes[i]; findRoute(r.path) != r {
			t.Errorf("%s is shadowed by %s", r.path, findRoute(r.path).path)
		}
	}
}

func TestFindRoute(t *testing.T) {
	for _, r := range routes {
		for _, path := range []string{r.path[:len(r.path)-1], r.path + "x", r.path + "/", r.path + strings.Repeat("/x", 100)} {
			var want *route // the longest match
			for i, other := range routes {
				matches := other.path == path || strings.HasSuffix(other.path, "/") && strings.HasPrefix(path, other.path)
				if matches && (want == nil || len(other.path) > len(want.path)) {
					want = &routes[i]
				}
			}
			if got := findRoute(path); got != want {
				t.Errorf("%s: got %+v, want %+v", path, got, want)
			}
			if n := testing.AllocsPerRun(100, func() { Traits(path) }); n != 0 {
				t.Errorf("%s: %v allocations", path, n)
			}
		}
	}
}

func TestRowWithoutAttributesIsStrict(t *testing.T) {
	node := &tracingNode{}
	h := newHandler(Config{Backend: node, Access: node})
	for _, method := range []string{"GET", "PUT"} {
		r := httptest.NewRequestWithContext(t.Context(), method, "/v1/new?token=owner", nil)
		if h.admitDuringSetup(r, 0) == nil {
			t.Errorf("%s is allowed during the setup", method)
		}
		node.calls = nil
		if err := h.awaitACLs(r, awaitAlways, &params{stale: true}); err != nil || !slices.Equal(node.calls, []string{"settled"}) {
			t.Errorf("%s waited for %v: %v", method, node.calls, err)
		}
	}
}

func BenchmarkFindRoute(b *testing.B) {
	for _, path := range []string{"/v1/kv/a/b", "/v1/status/leader", "/v1/session/renew/s", "/v1/health/service/web"} {
		b.Run(strings.Split(path, "/")[2], func(b *testing.B) {
			for b.Loop() {
				findRoute(path)
			}
		})
	}
}

func TestRoutesHaveForwardRules(t *testing.T) {
	for _, r := range routes {
		if r.right.forward == nil {
			t.Errorf("%s has no rule for other datacenters", r.path)
		}
	}
}

// unrestricted has ACLs enabled, and grants every token all permissions.
type unrestricted struct{ allowAll }

func (unrestricted) On() (on, allows bool) { return true, true }

func TestRouteWithoutRightIsClosed(t *testing.T) {
	h := &handler{access: unrestricted{}}
	r := httptest.NewRequestWithContext(t.Context(), "GET", "/v1/new", nil)
	if err := h.admit(r, &route{path: "/v1/new", right: operatorRight}, &params{}); err != nil {
		t.Errorf("with a right: %v", err)
	}
	if err := h.admit(r, &route{path: "/v1/new"}, &params{}); !errors.Is(err, acl.ErrDenied) {
		t.Errorf("without a right: %v", err)
	}
}

func TestBrief(t *testing.T) {
	for target, want := range map[string]bool{
		"/v1/kv/a":                     true,
		"/v1/kv/a?raw&stale":           true,
		"/v1/kv/a?cas=1&flags=2":       true,
		"/v1/session/renew/x":          true,
		"/v1/txn":                      true,
		"/v1/kv/a?index=1":             false,
		"/v1/kv/a?wait=1s&raw":         false,
		"/v1/kv/a?%69ndex=1":           false,
		"/v1/kv/a?recurse":             false,
		"/v1/kv/a?keys&separator=/":    false,
		"/v1/kv/a?dc=elsewhere":        false,
		"/v1/session/list?index=7":     false,
		"/v1/snapshot":                 false,
		"/v1/agent/monitor":            false,
		"/v1/agent/metrics":            false,
		"/ui/":                         false,
		"/v1/agent/check/pass/x?note=": true,
	} {
		if got := Brief(httptest.NewRequest("GET", target, nil)); got != want {
			t.Errorf("%s: %v", target, got)
		}
	}
}
