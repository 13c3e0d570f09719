// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpmetrics

import (
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

func TestRequestsAreTimedByKind(t *testing.T) {
	for request, want := range map[string]string{
		"GET /v1/kv/index=1?raw": "kv_read", "PUT /v1/kv/k?index=1": "kv_write", "DELETE /v1/kv/k": "kv_write",
		"GET /v1/kv/k?index=1": "blocking", "GET /v1/health/state/any?stale&index=1": "blocking", "GET /v1/agent/service/s?hash=a": "blocking",
		"GET /v1/kv/k?recurse&since=1": "kv_read", "GET /v1/kv/k?recurse&since=1&wait=1m": "blocking",
		"PUT /v1/txn": "txn", "PUT /v1/session/renew/s": "session", "GET /v1/health/service/web?noindex=1": "catalog",
		"GET /v1/snapshot": "stream", "GET /debug/pprof/profile": "stream", "GET /unknown": "other",
	} {
		synctest.Test(t, func(t *testing.T) {
			metrics := telemetry.New()
			method, target, _ := strings.Cut(request, " ")
			slow := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(7 * time.Millisecond) })
			Timed(metrics, slow).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(method, target, nil))
			if got := metrics.Summary(time.Now()).Samples; len(got) != 1 || got[0].DisplayLabels["kind"] != want || got[0].Sum != 7 {
				t.Errorf("%s: got %+v, want 7 ms of kind %s", request, got, want)
			}
		})
	}
}

var update = flag.Bool("update", false, "rewrite golden files")

// TestRouteLatencyKinds records the kind of each request of routes.TestRouteDecisions.
func TestRouteLatencyKinds(t *testing.T) {
	requests, err := os.ReadFile("../../endpoint/routes/testdata/routes.golden")
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for line := range strings.Lines(string(requests)) {
		f := strings.Fields(line)
		fmt.Fprintln(&got, f[0], f[1], kindNames[kindOf(httptest.NewRequest(f[0], f[1], nil))])
	}
	const golden = "testdata/latency.golden"
	if *update {
		if err := os.WriteFile(golden, []byte(got.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got.String()); diff != "" {
		t.Errorf("%s differs (-update rewrites it):\n%s", golden, diff)
	}
}

// BenchmarkTimed measures the cost of the latency metrics for one request.
func BenchmarkTimed(b *testing.B) {
	h := Timed(telemetry.New(), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	r := httptest.NewRequest(http.MethodPut, "/v1/kv/k", nil)
	b.ReportAllocs()
	for b.Loop() {
		h.ServeHTTP(nil, r)
	}
}
