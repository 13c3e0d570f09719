// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi_test

import (
	"net/http"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
)

func TestProfilesAreGuarded(t *testing.T) {
	const request, profile = "GET /debug/pprof/goroutine?debug=1", "goroutine profile:"
	debug := httpapi.Restrictions{EnableDebug: true}

	open := &guarded{TB: t, Handler: httpapi.NewHandler(httpapi.Config{Backend: newBackend()})}
	open.expect(request, "", "", http.StatusNotFound, "enable_debug")
	open.Handler = httpapi.NewHandler(httpapi.Config{Backend: newBackend(), Restrictions: debug})
	open.expect(request, "", "", http.StatusOK, profile)

	g := startGuarded(t, "deny")
	operator, agent := g.token("operator", `operator = "read"`), g.token("agent", `agent_prefix "" { policy = "write" }`)
	for _, g := range []*guarded{g, g.with(httpapi.Config{Restrictions: debug})} {
		g.expect(request, "", "", http.StatusForbidden, "")
		g.expect(request, agent, "", http.StatusForbidden, "")
		g.expect(request, operator, "", http.StatusOK, profile)
	}
}
