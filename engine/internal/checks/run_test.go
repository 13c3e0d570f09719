// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package checks

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func TestOutputHasNoCredentials(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/abort" {
			panic(http.ErrAbortHandler)
		}
		if user, password, _ := r.BasicAuth(); user != "SECRET-user" || password != "SECRET" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer s.Close()
	base := strings.Replace(s.URL, "//", "//SECRET-user:SECRET@", 1)
	for _, tc := range []struct{ url, status, output string }{
		{base + "/ok", api.HealthPassing, s.URL + "/ok: 200 OK"},
		{base + "/abort", api.HealthCritical, s.URL + "/abort"},
		{base + "/%zz", api.HealthCritical, "invalid"},
	} {
		status, output := probe(t.Context(), &Definition{HTTP: tc.url})
		if status != tc.status || !strings.Contains(output, tc.output) || strings.Contains(output, "SECRET") {
			t.Errorf("%s: %s: %s", tc.url, status, output)
		}
	}
}
