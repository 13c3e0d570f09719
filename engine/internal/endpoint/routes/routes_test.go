// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package routes

import (
	"context"
	"errors"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
)

func TestRoutesAreReachable(t *testing.T) {
	for i := range static().all {
		if r := &static().all[i]; static().find(r.path) != r {
			t.Errorf("%s is shadowed by %s", r.path, static().find(r.path).path)
		}
	}
}

func TestFindRoute(t *testing.T) {
	for _, r := range static().all {
		for _, path := range []string{r.path[:len(r.path)-1], r.path + "x", r.path + "/", r.path + strings.Repeat("/x", 100)} {
			var want *route // the longest match
			for i, other := range static().all {
				matches := other.path == path || strings.HasSuffix(other.path, "/") && strings.HasPrefix(path, other.path)
				if matches && (want == nil || len(other.path) > len(want.path)) {
					want = &static().all[i]
				}
			}
			if got := static().find(path); got != want {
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
	guard := node.router(Config{}).guard
	for _, method := range []string{"GET", "PUT"} {
		r := httptest.NewRequestWithContext(t.Context(), method, "/v1/new?token=owner", nil)
		if guard.AdmitDuringSetup(r, 0) == nil {
			t.Errorf("%s is allowed during the setup", method)
		}
		node.calls = nil
		if err := guard.Admit(r, authz.Public, route{}.await, &request.Params{Stale: true}); err != nil || slices.Index(node.calls, "settled") != 0 {
			t.Errorf("%s waited for %v: %v", method, node.calls, err)
		}
	}
}

func BenchmarkFindRoute(b *testing.B) {
	for _, path := range []string{"/v1/kv/a/b", "/v1/status/leader", "/v1/session/renew/s", "/v1/health/service/web"} {
		b.Run(strings.Split(path, "/")[2], func(b *testing.B) {
			for b.Loop() {
				static().find(path)
			}
		})
	}
}

func TestRoutesHaveForwardRules(t *testing.T) {
	for _, r := range static().all {
		if !r.right.Forwards() {
			t.Errorf("%s has no rule for other datacenters", r.path)
		}
	}
}

// unrestricted has ACLs enabled, and grants every token all permissions.
type unrestricted struct{ authz.Access }

func (unrestricted) On() (on, allows bool)         { return true, true }
func (unrestricted) Settled(context.Context) error { return nil }
func (unrestricted) Expire(string)                 {}
func (unrestricted) Who(context.Context, string) (*acl.Identity, error) {
	return acl.Manager("test"), nil
}

func TestRouteWithoutRightIsClosed(t *testing.T) {
	guard := new(tracingNode).router(Config{}).guard
	guard.Access = unrestricted{}
	r := httptest.NewRequestWithContext(t.Context(), "GET", "/v1/new", nil)
	if err := guard.Admit(r, authz.OperatorRight, authz.AwaitAlways, &request.Params{}); err != nil {
		t.Errorf("with a right: %v", err)
	}
	if err := guard.Admit(r, route{}.right, authz.AwaitAlways, &request.Params{}); !errors.Is(err, acl.ErrDenied) {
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
