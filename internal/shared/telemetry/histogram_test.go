// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

func TestHistogram(t *testing.T) {
	s := New()
	for _, ms := range []float32{1, 26, 30, 19943} {
		s.AddSample([]string{"raft", "commitTime"}, ms)
	}
	s.Sample("kv.entry.bytes").Add(1)
	w := httptest.NewRecorder()
	s.Prometheus().ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
	lines := strings.Split(w.Body.String(), "\n")
	for _, want := range []string{
		"# TYPE raft_commitTime summary", "raft_commitTime_sum 20000", "raft_commitTime_count 4",
		"# TYPE raft_commitTime_seconds histogram", "raft_commitTime_seconds_sum 20", "raft_commitTime_seconds_count 4",
		`raft_commitTime_seconds_bucket{le="0.0005"} 0`, `raft_commitTime_seconds_bucket{le="0.001"} 1`, `raft_commitTime_seconds_bucket{le="0.02"} 1`,
		`raft_commitTime_seconds_bucket{le="0.03"} 3`, `raft_commitTime_seconds_bucket{le="10"} 3`, `raft_commitTime_seconds_bucket{le="+Inf"} 4`,
	} {
		if !slices.Contains(lines, want) {
			t.Errorf("missing line %q", want)
		}
	}
	if strings.Contains(w.Body.String(), "kv_entry_bytes_seconds") {
		t.Error("a sample that is not a duration has a histogram")
	}
}

func TestEveryHistogramHasASample(t *testing.T) {
	for _, h := range catalogue {
		if h.Type == "histogram" && !slices.ContainsFunc(catalogue, func(d Description) bool {
			return d.Name+histogramSuffix == h.Name && d.Type == "sample" && slices.Equal(d.Labels, h.Labels) && strings.HasSuffix(d.Help, "in ms.")
		}) {
			t.Errorf("%s has no sample in ms with the same labels", h.Name)
		}
	}
}
