// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package compress

import (
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

func TestResponseIsCompressedUnlessItWouldQueue(t *testing.T) {
	parts := []string{strings.Repeat("a", 200_000), "", "b", strings.Repeat("cd", 5000)}
	for width, compressed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(cpugate.New(width, nil).For(t.Context(), budget.Client{}))
			defer cancel()
			go func() { _ = cpugate.Decode(ctx, 1<<20, func() error { return nil }) }() // it waits unless there is a turn
			synctest.Wait()
			recorder := httptest.NewRecorder()
			w := NewWriter(recorder, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", http.NoBody))
			w.Header().Set("Content-Type", "application/json")
			for _, part := range parts {
				_, _ = io.WriteString(w, part)
			}
			w.Close()
			var body io.Reader = recorder.Body
			if compressed {
				z, err := gzip.NewReader(body)
				if err != nil {
					t.Fatal(err)
				}
				body = z
			}
			if got, err := io.ReadAll(body); err != nil || string(got) != strings.Join(parts, "") {
				t.Errorf("with %d turns, the response has %d bytes: %v", width, len(got), err)
			}
		})
	}
}
