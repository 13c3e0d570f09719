// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// deduplicating gives each write the ID that a client node assigned to it, as a server does.
type deduplicating struct{ *endpointtest.Memory }

func (b deduplicating) Apply(ctx context.Context, partition string, cmd kv.Command) (kv.Result, error) {
	cmd.ID, _ = request.WriteNumber(ctx)
	return b.Memory.Apply(ctx, partition, cmd)
}

// After the first attempt, the comparison fails. The retry must still report the first attempt's success.
func TestRetriedCatalogWriteKeepsItsResult(t *testing.T) {
	const create = `[{"Node": {"Verb": "cas", "Node": {"Node": "n", "Address": "10.0.0.1"}}}]`
	g := startGuarded(t, "deny")
	token := g.token("n", `node "n" { policy = "write" }`)
	server := endpointtest.Handler(deduplicating{g.access.Memory}, wiring.Config{Access: g.access})
	for attempt, header := range []http.Header{{}, {"Holdfast-Caller": {"address=10.0.0.2"}, "Holdfast-Retry": {"1"}}} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPut, "http://localhost/v1/txn?token="+token, strings.NewReader(create))
		r.Header = header
		w := httptest.NewRecorder()
		server.ServeHTTP(w, request.From(relay.Accept(w, r), &request.Origin{Node: "app1", Write: kv.ID{Origin: 7, Seq: 1, Floor: 1}}))
		if w.Code != http.StatusOK {
			t.Errorf("attempt %d: %d %s", attempt, w.Code, w.Body)
		}
	}
}
