// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestComputedGauges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names := Names{Computed: func(ctx context.Context) []Reading {
			<-ctx.Done()
			return []Reading{{Name: "count", Value: 2}, {Name: "info", Labels: []Label{{Name: "text", Value: "a \"b\"\n\xff"}}, Value: 1, Text: true}}
		}}
		s, start := New(), time.Now()
		if pushed := s.computedToPush(&names); len(pushed) != 1 || pushed[0].name != "count" || time.Since(start) > 0 {
			t.Errorf("a push has %d gauges after %v", len(pushed), time.Since(start))
		}
		w := httptest.NewRecorder()
		s.PrometheusWith(names).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody))
		for _, want := range []string{"\ncount 2\n", `info{text="a \"b\"\n?"} 1`} {
			if !strings.Contains(w.Body.String(), want) {
				t.Errorf("the response lacks %q:\n%s", want, w.Body)
			}
		}
	})
}
