// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package remote

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

const gateHost = "127.0.0.1:4000"

// testGate is a gate before a node that responds with the path and the token that it has received.
type testGate struct {
	*gate
	links []string
}

func newTestGate(t *testing.T, before ...string) *testGate {
	t.Helper()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "<script>%s token=%s%s", r.URL.RequestURI(), r.Header.Get("X-Consul-Token"), r.Header.Get(sessionHeader))
	}))
	t.Cleanup(node.Close)
	nodes, err := newUpstream(api.Config{Addresses: append(before, node.URL), Authorize: func(r *http.Request) { r.Header.Set("X-Consul-Token", "owner") }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nodes.transport.CloseIdleConnections)
	g := &testGate{}
	g.gate = newGate(gateHost, nodes, func(link string, _ bool) { g.links = append(g.links, link) })
	return g
}

// send sends a request with pairs of header names and values.
func (g *testGate) send(t *testing.T, method, url string, header ...string) (status int, body string) {
	t.Helper()
	if strings.HasPrefix(url, "/") {
		url = "http://" + gateHost + url
	}
	r, w := httptest.NewRequestWithContext(t.Context(), method, url, nil), httptest.NewRecorder()
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	g.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

func (g *testGate) code(link int) string {
	_, code, _ := strings.Cut(g.links[link], "#code=")
	return code
}

func TestGateAdmitsOnlyTheSession(t *testing.T) {
	g := newTestGate(t)
	if status, _ := g.send(t, http.MethodGet, "/v1/kv/k"); status != http.StatusLocked {
		t.Errorf("before the link is opened: status %d", status)
	}
	_, secret := g.send(t, http.MethodPost, sessionPath, codeHeader, g.code(0))
	for _, tc := range []struct {
		method, url string
		header      []string
		want        string // empty if the node must not be reached
	}{
		{"PUT", "/v1/kv/k?cas=1", []string{sessionHeader, secret}, "<script>/v1/kv/k?cas=1 token=owner"},
		{"GET", "/v1/kv/k", []string{sessionHeader, secret, "X-Consul-Token", "own"}, "<script>/v1/kv/k token=own"},
		{"GET", "/ui?token=t", []string{"X-Consul-Token", "own"}, `<script defer src="/session.js"></script><script>/ui token=`},
		{"GET", "/ui/assets/api.0123.js", nil, "<script>/ui/assets/api.0123.js token="},
		{"GET", "/v1/kv/k", nil, ""},
		{"GET", "/v1/kv/k", []string{sessionHeader, g.code(0)}, ""},
		{"GET", "/ui/data", nil, ""},
		{"GET", "/ui/assets/..", nil, ""},
		{"GET", "/ui/assets/a%2F..%2F..%2Fdata", nil, ""},
		{"PUT", "/ui", nil, ""},
		{"OPTIONS", "/v1/kv/k", []string{"Origin", "https://example.com"}, ""},
		{"GET", "http://example.com:4000/v1/kv/k", []string{sessionHeader, secret}, ""},
		{"POST", sessionPath, []string{codeHeader, "guess"}, ""},
	} {
		status, body := g.send(t, tc.method, tc.url, tc.header...)
		if (tc.want == "") != (status != http.StatusOK) || (tc.want != "" && body != tc.want) {
			t.Errorf("%s %s with %q: status %d, %s", tc.method, tc.url, tc.header, status, body)
		}
	}
	if len(g.links) != 1 {
		t.Errorf("the session has ended: %q", g.links)
	}
}

func TestSecondUseOfLinkEndsSession(t *testing.T) {
	g := newTestGate(t)
	_, secret := g.send(t, http.MethodPost, sessionPath, codeHeader, g.code(0))
	if _, again := g.send(t, http.MethodPost, sessionPath, codeHeader, g.code(0), sessionHeader, secret); again != secret {
		t.Errorf("the same browser gets %q", again)
	}
	for range 2 {
		if status, _ := g.send(t, http.MethodPost, sessionPath, codeHeader, g.code(0)); status != http.StatusLocked {
			t.Errorf("another browser gets status %d", status)
		}
	}
	if status, _ := g.send(t, http.MethodGet, "/v1/kv/k", sessionHeader, secret); status != http.StatusLocked || len(g.links) != 2 {
		t.Fatalf("the first browser gets status %d, and the links are %q", status, g.links)
	}
	if status, _ := g.send(t, http.MethodPost, sessionPath, codeHeader, g.code(1)); status != http.StatusOK {
		t.Errorf("the new link gets status %d", status)
	}
}

func TestConsoleMovesToNextNode(t *testing.T) {
	down := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer down.Close()
	g := newTestGate(t, down.URL)
	for _, want := range []int{http.StatusBadGateway, http.StatusOK, http.StatusOK} {
		if status, body := g.send(t, http.MethodGet, "/ui"); status != want {
			t.Errorf("status %d, want %d: %s", status, want, body)
		}
	}
}
