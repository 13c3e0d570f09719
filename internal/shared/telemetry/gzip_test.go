// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestCompressedScrapesFollowTheSink(t *testing.T) {
	s := New()
	h := s.Prometheus()
	scrape := func() string {
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody)
		r.Header.Set("Accept-Encoding", "gzip")
		h.ServeHTTP(w, r)
		z, err := gzip.NewReader(w.Body)
		if err != nil || w.Header().Get("Content-Encoding") != "gzip" {
			t.Fatal(err, w.Header())
		}
		text, err := io.ReadAll(z)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	s.Gauge("a.b", Label{Name: "kind", Value: "x"}).Set(1)
	scrape()
	s.Gauge("a.b", Label{Name: "kind", Value: "x"}).Set(2)
	s.Gauge("a.b", Label{Name: "kind", Value: "y"}).Set(3)
	if got, want := scrape(), "a_b{kind=\"x\"} 2\na_b{kind=\"y\"} 3\n"; !strings.Contains(got, want) {
		t.Errorf("the second scrape lacks %q: %s", want, got)
	}
}
