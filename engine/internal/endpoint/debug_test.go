// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
)

func TestProfilesAreGuarded(t *testing.T) {
	const request, profile = "GET /debug/pprof/goroutine?debug=1", "goroutine profile:"
	debug := authz.Restrictions{EnableDebug: true}

	open := &guarded{TB: t, Handler: endpointtest.Handler(newBackend(), wiring.Config{})}
	open.expect(request, "", "", http.StatusNotFound, "enable_debug")
	open.Handler = endpointtest.Handler(newBackend(), wiring.Config{Restrictions: debug})
	open.expect(request, "", "", http.StatusOK, profile)

	g := startGuarded(t, "deny")
	operator, agent := g.token("operator", `operator = "read"`), g.token("agent", `agent_prefix "" { policy = "write" }`)
	for _, g := range []*guarded{g, g.with(wiring.Config{Restrictions: debug})} {
		g.expect(request, "", "", http.StatusForbidden, "")
		g.expect(request, agent, "", http.StatusForbidden, "")
		g.expect(request, operator, "", http.StatusOK, profile)
	}
}

// firstWrite calls a function when a response begins.
type firstWrite struct {
	*httptest.ResponseRecorder
	begins func()
}

func (w firstWrite) Write(b []byte) (int, error) {
	w.begins()
	return w.ResponseRecorder.Write(b)
}

// TestRevocationEndsRecording runs in real time, because the runtime's tracer does not block in virtual time.
func TestRevocationEndsRecording(t *testing.T) {
	g := startGuarded(t, "deny")
	token := g.made("PUT /v1/acl/token", g.first, `{"Policies": [{"Name": "global-management"}]}`)
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/debug/pprof/trace?seconds=3600", http.NoBody)
	r.Header.Set("X-Consul-Token", token.SecretID)
	begun, ended := make(chan struct{}), make(chan struct{})
	w := firstWrite{httptest.NewRecorder(), sync.OnceFunc(func() { close(begun) })}
	go func() {
		defer close(ended)
		g.ServeHTTP(w, r)
	}()
	<-begun
	g.do("DELETE /v1/acl/token/"+token.AccessorID, "")
	if <-ended; w.Code != http.StatusOK {
		t.Errorf("got %d %.200q", w.Code, w.Body)
	}
}
