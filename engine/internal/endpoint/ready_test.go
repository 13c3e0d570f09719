// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
)

func TestNotReadyWhileDraining(t *testing.T) {
	stopping := make(chan struct{})
	h := endpointtest.Handler(endpointtest.NewMemory(), wiring.Config{Stopping: stopping})
	expect := func(status int, header string) {
		t.Helper()
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost/_status/ready", nil))
		if w.Code != status || w.Header().Get(api.NotReadyHeader) != header {
			t.Errorf("got %d %v, want %d", w.Code, w.Header(), status)
		}
	}
	expect(http.StatusOK, "")
	close(stopping)
	expect(http.StatusServiceUnavailable, "true")
}
