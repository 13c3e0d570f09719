// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpmetrics

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

func TestFailedRequestsAreCounted(t *testing.T) {
	for _, tc := range []struct {
		request   string
		status    int
		abandoned bool
		want      string
	}{
		{request: "PUT /v1/kv/k", status: 200},
		{request: "PUT /v1/kv/k", status: 429},
		{request: "PUT /v1/kv/k", status: 507, want: "kv_write 507"},
		{request: "PUT /v1/session/create", status: 500, want: "session 500"},
		{request: "GET /v1/catalog/nodes", status: 502, want: "catalog 500"},
		{request: "GET /v1/kv/k?index=1", status: 503, want: "blocking 503"},
		{request: "GET /v1/kv/k?index=1", status: 503, abandoned: true},
		{request: "GET /_status/ready", status: 503},
		{request: "GET /v1/agent/health/service/name/web", status: 503},
		{request: "GET /v1/agent/health/service/id/web", status: 500, want: "other 500"},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if tc.abandoned {
				cancel()
			}
			metrics, w := telemetry.New(), httptest.NewRecorder()
			method, target, _ := strings.Cut(tc.request, " ")
			respond := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(tc.status) })
			CountFailures(metrics, respond).ServeHTTP(w, httptest.NewRequestWithContext(ctx, method, target, nil))
			got := ""
			for _, c := range metrics.Summary(time.Now()).Counters {
				got += c.DisplayLabels["kind"] + " " + c.DisplayLabels["code"]
			}
			if got != tc.want || w.Code != tc.status {
				t.Errorf("%+v: counted %q, and sent status %d", tc, got, w.Code)
			}
		})
	}
}

// A deadline that a relay sets after its handler has returned must reach the upload's connection, and no other.
func TestUploadKeepsItsWriter(t *testing.T) {
	var kept []http.ResponseWriter
	h := CountFailures(telemetry.New(), http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { kept = append(kept, w) }))
	upload, other := httptest.NewRecorder(), httptest.NewRecorder()
	h.ServeHTTP(upload, httptest.NewRequest(http.MethodPut, "/v1/snapshot", strings.NewReader("archive")))
	h.ServeHTTP(other, httptest.NewRequest(http.MethodPut, "/v1/kv/k", strings.NewReader("value")))
	if err := http.NewResponseController(kept[0]).Flush(); err != nil || !upload.Flushed || other.Flushed {
		t.Errorf("the writer reached the upload: %t, and the other request: %t (%v)", upload.Flushed, other.Flushed, err)
	}
}

// BenchmarkCountFailures measures what the count costs a request that succeeds.
func BenchmarkCountFailures(b *testing.B) {
	h := CountFailures(telemetry.New(), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	r := httptest.NewRequest(http.MethodPut, "/v1/kv/k", nil)
	b.ReportAllocs()
	for b.Loop() {
		h.ServeHTTP(nil, r)
	}
}
