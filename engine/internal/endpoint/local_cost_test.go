// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
)

// statusCounter counts how often the whole status of a node is built.
type statusCounter struct {
	wiring.Server

	calls int
}

func (s *statusCounter) Stores() api.NodeStores {
	s.calls++
	return s.Server.Stores()
}

// TestLocalReadsIgnoreOtherServices fails if a request for one service copies the others, if an unchanged list is encoded
// again, or if either builds the node's status.
func TestLocalReadsIgnoreOtherServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		services, err := localstate.Open(localstate.Config{Node: "n1", Catalog: noCatalog{}, Logger: hclog.NewNullLogger()})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = services.Close(t.Context()) }()
		backend := &statusCounter{Server: newBackend()}
		h := endpointtest.Handler(backend, wiring.Config{Services: services})
		registered := 0
		grow := func(n int) {
			for ; registered < n; registered++ {
				body := fmt.Sprintf(`{"Name": "app-%d", "Check": {"TTL": "1h", "Status": "passing"}}`, registered)
				w := httptest.NewRecorder()
				h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPut, "http://localhost/v1/agent/service/register", strings.NewReader(body)))
				if w.Code != http.StatusOK {
					t.Fatalf("%d %s", w.Code, w.Body)
				}
			}
			synctest.Wait()
		}
		allocated := func(path string) uint64 {
			const runs = 100
			r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/v1/agent/"+path, http.NoBody)
			w := httptest.NewRecorder()
			if h.ServeHTTP(w, r); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), `"app-4"`) {
				t.Fatalf("%s: %d %s", path, w.Code, w.Body)
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for range runs {
				h.ServeHTTP(&discard{h: http.Header{}}, r)
			}
			runtime.ReadMemStats(&after)
			return (after.TotalAlloc - before.TotalAlloc) / runs
		}

		grow(5)
		few := map[string]uint64{}
		for _, path := range []string{"service/app-4", "health/service/id/app-4", "health/service/name/app-4", "services", "checks"} {
			few[path] = allocated(path)
		}
		grow(500)
		for path, bytes := range few {
			if many := allocated(path); many > 2*bytes {
				t.Errorf("%s allocates %d bytes with 5 services, and %d with 500", path, bytes, many)
			}
		}
		if backend.calls > 1 {
			t.Errorf("the status was built %d times", backend.calls)
		}
	})
}
