// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/routes"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

// A status 429 counts as a refusal only if it is the node's, also after the agent has seen the request.
func TestOnlyTheNodesRefusalsAreCounted(t *testing.T) {
	onMachine(t, func(m *machine) {
		refuse := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTooManyRequests) }
		screen := func(http.ResponseWriter, *http.Request) bool { return true }
		identify := func(*http.Request, bool) (budget.Client, bool) { return budget.Client{}, false }
		controller := admission.NewController(admission.Limits{}.WithDefaults(), time.Second, hclog.NewNullLogger())
		handler := controller.Handler(m.front.Handler(http.HandlerFunc(refuse), screen), routes.Traits, identify)
		write := func() call {
			result := make(call, 1)
			go func() {
				response := httptest.NewRecorder()
				handler.ServeHTTP(response, httptest.NewRequestWithContext(m.t.Context(), http.MethodPut, key, strings.NewReader("1")))
				result <- http.StatusText(response.Code)
			}()
			return result
		}
		refused := http.StatusText(http.StatusTooManyRequests)

		m.set(func(w *world) { w.onAgent = refuse })
		m.is(write(), refused)
		if got := controller.Ledger().Usage(0).Refusals; got != 0 {
			m.t.Errorf("%d refusals of the agent were counted", got)
		}

		m.set(func(w *world) { w.onAgent, w.fenced = nil, true })
		held := write()
		m.is(held, waiting)
		m.step(switched)
		m.is(held, refused)
		if got := controller.Ledger().Usage(0).Refusals; got != 1 {
			m.t.Errorf("%d refusals of the node were counted, want 1", got)
		}
	})
}
