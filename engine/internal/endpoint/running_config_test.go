// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
)

type configured struct{ wiring.Server }

func (configured) Stores() api.NodeStores {
	return api.NodeStores{Config: &api.RunningConfig{Files: []string{"/etc/engine.json"}}}
}

func TestRunningConfigStaysOnLoopback(t *testing.T) {
	h := endpointtest.Handler(configured{endpointtest.NewMemory()}, wiring.Config{})
	for scheme, want := range map[string]bool{"http": true, "https": false} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, scheme+"://localhost/_status/stores", http.NoBody))
		if got := strings.Contains(w.Body.String(), "/etc/engine.json"); got != want || w.Code != http.StatusOK {
			t.Errorf("%s: %d %s", scheme, w.Code, w.Body)
		}
	}
}

func TestRunningConfigNeedsATokenFromOtherHosts(t *testing.T) {
	g := startGuarded(t, "deny")
	g.access.Node = configured{}.Stores()
	g.access.Node.Node = "n1"
	for _, tc := range []struct {
		from, token string
		want        bool
	}{
		{"127.0.0.1:1", "", true},
		{"[::1]:1", "", true},
		{"@", "", true},
		{"garbled", "", false},
		{"192.0.2.1:1", "", false},
		{"192.0.2.1:1", "unknown", false},
		{"192.0.2.1:1", g.token("other", `agent "n2" { policy = "read" }`), false},
		{"192.0.2.1:1", g.token("own", `agent "n1" { policy = "read" }`), true},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/_status/stores?token="+tc.token, http.NoBody)
		r.RemoteAddr = tc.from
		w := httptest.NewRecorder()
		g.ServeHTTP(w, r)
		if got := strings.Contains(w.Body.String(), "/etc/engine.json"); got != tc.want || w.Code != http.StatusOK {
			t.Errorf("%+v: %d %s", tc, w.Code, w.Body)
		}
	}
}
