// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi/httpapitest"
)

type configured struct{ httpapi.Backend }

func (configured) Stores() api.NodeStores {
	return api.NodeStores{Config: &api.RunningConfig{Files: []string{"/etc/engine.json"}}}
}

func TestRunningConfigStaysOnLoopback(t *testing.T) {
	h := httpapi.NewHandler(httpapi.Config{Backend: configured{httpapitest.NewMemory()}})
	for scheme, want := range map[string]bool{"http": true, "https": false} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, scheme+"://localhost/_status/stores", http.NoBody))
		if got := strings.Contains(w.Body.String(), "/etc/engine.json"); got != want || w.Code != http.StatusOK {
			t.Errorf("%s: %d %s", scheme, w.Code, w.Body)
		}
	}
}
