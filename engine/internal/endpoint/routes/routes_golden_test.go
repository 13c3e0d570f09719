// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package routes

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/blocking"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
)

var update = flag.Bool("update", false, "rewrite golden files")

// oddPaths are paths that no route serves, or that resemble those of another route.
var oddPaths = strings.Fields(`/ /ui /ui/x /v1/x /v1/kv /v1/txn/ /v1/queryx /v1/snapshot/ /v1/session/x /v1/session/renew /v1/catalog/x /v1/health/x
	/v1/status/x /_status/x /_status/cluster/ /debug/x /v1/event/x /v1/operator/x /v1/operator/raft/x /v1/agent/x /v1/agent/check/x /v1/agent/self/
	/v1/agent/members/ /v1/agent/metrics/x /v1/agent/monitor/ /v1/agent/service/registerx /v1/acl/x /v1/acl/clone /v1/acl/x/clone
	/v1/acl/token/selfx /v1/acl/token/x/clone /v1/acl/policy/x/clone /v1/kv/x/clone /v1/kv//v1/operator/x`)

// TestRouteDecisions records how every layer treats each route and method. Review a change of the golden file as a
// change of access control. httpmetrics.TestRouteLatencyKinds reads the requests from it.
func TestRouteDecisions(t *testing.T) {
	var got strings.Builder
	record := func(path string, methods ...string) {
		for _, method := range methods {
			newRequest := func() *http.Request { return httptest.NewRequest(method, path, strings.NewReader("x")) }
			fmt.Fprintf(&got, "%s %s %s %s %s %s\n", method, path,
				handlerDecisions(newRequest()), clientNodeDecisions(newRequest()), admissionDecisions(t, newRequest), relayDecisions(t, newRequest))
		}
	}
	for _, r := range All() {
		record(r.Path, r.Methods...)
		if strings.HasSuffix(r.Path, "/") {
			record(r.Path+"x/y", r.Methods...)
		}
	}
	for _, path := range oddPaths {
		record(path, http.MethodGet, http.MethodPut)
	}
	const golden = "testdata/routes.golden"
	if *update {
		if err := os.WriteFile(golden, []byte(got.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got.String()); diff != "" {
		t.Errorf("%s differs (-update rewrites it):\n%s", golden, diff)
	}
}

// tracingNode is a node with ACLs that cannot resolve tokens yet. It records what a request makes it wait for.
type tracingNode struct {
	authz.Backend
	request.Status
	authz.Access
	uninformed bool
	calls      []string
}

func (*tracingNode) On() (on, allows bool)      { return true, false }
func (*tracingNode) Stores() api.NodeStores     { return api.NodeStores{} }
func (*tracingNode) IsOwner(secret string) bool { return secret == "owner" }
func (*tracingNode) Provisional() bool          { return false }
func (n *tracingNode) Uninformed() bool         { return n.uninformed }
func (n *tracingNode) Expire(string)            { n.calls = append(n.calls, "expire") }

func (n *tracingNode) Settled(context.Context) error {
	n.calls = append(n.calls, "settled")
	return nil
}

func (n *tracingNode) Readable(context.Context) error {
	n.calls = append(n.calls, "readable")
	return nil
}

func (n *tracingNode) Who(context.Context, string) (*acl.Identity, error) {
	n.calls = append(n.calls, "who")
	return nil, contract.ErrNotReady
}

// router returns a Router without endpoints.
func (n *tracingNode) router(cfg Config) *Router {
	node := &request.Node{Status: n, Log: hclog.NewNullLogger(), Datacenter: "dc1", Relays: cfg.Relay != nil}
	guard := authz.New(node, authz.Config{Backend: n, Access: n})
	return New(node, guard, blocking.NewReader(node, guard, nil), cfg)
}

func handlerDecisions(r *http.Request) string {
	route := static().find(r.URL.Path)
	if route == nil || !route.methods.Allow(httptest.NewRecorder(), r) {
		return "unserved"
	}
	node := &tracingNode{}
	guard := node.router(Config{}).guard
	waits := func(stale, uninformed bool) string {
		node.calls, node.uninformed = nil, uninformed
		_ = guard.Admit(r, route.right, route.await, &request.Params{Stale: stale, Traits: route.traits}) // only the calls matter
		return strings.Join(node.calls, "+")
	}
	acls := fmt.Sprintf("acls=%s stale=%s uninformed=%s", waits(false, false), waits(true, false), waits(false, true))

	setup := "open"
	if guard.AdmitDuringSetup(r, route.traits) != nil {
		setup = "owner"
		r.Header.Set("X-Consul-Token", "owner")
		if guard.AdmitDuringSetup(r, route.traits) != nil {
			setup = "closed"
		}
	}
	return fmt.Sprintf("route=%s audit=%s setup=%s migration=%t %s fast=%t",
		route.path, route.audit[r.Method], setup, route.traits.Has(routeattr.DuringMigration), acls, Brief(r))
}

func clientNodeDecisions(r *http.Request) string {
	rt := new(tracingNode).router(Config{Relay: http.NotFoundHandler(), ClientNode: true})
	rt.guard.Restrictions.ACL.Enabled, rt.guard.Restrictions.ACL.Deny = true, true
	if _, err := rt.guard.Restrict(r, rt.relayedToDeny); err != nil {
		return "client=relayed-if-deny"
	}
	if rt.relayed(r) {
		return "client=relayed"
	}
	if r.URL.RawQuery = "dc=other"; rt.relayed(r) {
		return "client=local-in-datacenter"
	}
	return "client=local"
}

func admissionDecisions(t *testing.T, newRequest func() *http.Request) (decisions string) {
	synctest.Test(t, func(*testing.T) {
		paced := false
		limited := func(rate admission.Rate, excess *budget.Refusal) bool {
			c := admission.NewController(admission.Limits{Read: rate, Write: rate}.WithDefaults(), time.Second, hclog.NewNullLogger())
			conn := &admission.Conn{Controller: c}
			conn.Admit(excess, c.NewSpareConns(1))
			next := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				paced = strings.Contains(fmt.Sprintf("%T", r.Body), "paced")
			})
			h := c.Handler(next, Traits, func(*http.Request, bool) (budget.Client, bool) { return budget.Client{}, false })
			w, ctx := httptest.NewRecorder(), admission.WithConn(t.Context(), conn)
			h.ServeHTTP(httptest.NewRecorder(), newRequest().WithContext(ctx))
			h.ServeHTTP(w, newRequest().WithContext(ctx))
			return w.Code != http.StatusOK
		}
		var limits []string
		if limited(admission.Rate{Total: 1}, nil) {
			limits = append(limits, "total")
		}
		if limited(admission.Rate{PerClient: 1}, nil) {
			limits = append(limits, "client")
		}
		if limited(admission.Rate{}, &budget.Refusal{Limit: admission.MaxConnsPerClient}) {
			limits = append(limits, "conns")
		}
		decisions = fmt.Sprintf("limits=%s paced=%t", strings.Join(limits, "+"), paced)
	})
	return decisions
}

// relayTarget passes every probe, and calls itself for the request under test.
type relayTarget func(*http.Request) error

// RoundTrip implements http.RoundTripper.
func (serve relayTarget) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Header.Get("Under-Test") != "" {
		httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{})
		if err := serve(r); err != nil {
			return nil, err
		}
	}
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}

func relayDecisions(t *testing.T, newRequest func() *http.Request) (decisions string) {
	synctest.Test(t, func(t *testing.T) {
		var numbered, secret bool
		succeeds := func(target relayTarget) bool {
			to := &relay.Relay{
				Context: t.Context(), Servers: func() []string { return []string{"a", "b"} }, Transport: target, Window: time.Second, Logger: hclog.NewNullLogger(),
				Traits: Traits, Number: func(*http.Request) (func(), bool) { numbered = true; return func() {}, true },
			}
			w, r := httptest.NewRecorder(), newRequest()
			r.Header.Set("Under-Test", "1")
			to.ServeHTTP(w, r)
			return w.Code == http.StatusOK
		}
		attempts := 0
		succeeds(func(r *http.Request) error {
			secret = r.Header.Get("Holdfast-Secret") != ""
			if attempts++; attempts == 1 {
				return errors.New("the connection broke")
			}
			return nil
		})
		untimed := succeeds(func(r *http.Request) error {
			select {
			case <-time.After(10 * time.Second):
				return nil
			case <-r.Context().Done():
				return r.Context().Err()
			}
		})
		decisions = fmt.Sprintf("retried=%t numbered=%t secret=%t untimed=%t", attempts > 1, numbered, secret, untimed)
	})
	return decisions
}
