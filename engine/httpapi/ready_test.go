// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi/httpapitest"
)

func TestNotReadyWhileDraining(t *testing.T) {
	stopping := make(chan struct{})
	h := httpapi.NewHandler(httpapi.Config{Backend: httpapitest.NewMemory(), Stopping: stopping})
	expect := func(status int, header string) {
		t.Helper()
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://localhost/_status/ready", nil))
		if w.Code != status || w.Header().Get(httpapi.NotReadyHeader) != header {
			t.Errorf("got %d %v, want %d", w.Code, w.Header(), status)
		}
	}
	expect(http.StatusOK, "")
	close(stopping)
	expect(http.StatusServiceUnavailable, "true")
}
