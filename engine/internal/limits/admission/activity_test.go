// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// It fails if Handler does not note requests.
func TestRequestsThatMayWriteAreActivity(t *testing.T) {
	c := newController(Limits{})
	handler := c.Handler(http.NotFoundHandler(),
		func(string) routeattr.Set { return 0 },
		func(*http.Request, bool) (budget.Client, bool) { return numbered(1), false })
	for method, want := range map[string]bool{http.MethodGet: false, http.MethodHead: false, http.MethodPut: true, http.MethodDelete: true} {
		before := c.writes.count()
		ctx := WithConn(t.Context(), admitted(c, &Conn{}))
		handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, method, "/v1/kv/k", http.NoBody))
		if got := c.writes.count() != before; got != want {
			t.Errorf("%s counts as a write: %t", method, got)
		}
	}
}

// It fails if count ignores the partitions.
func TestAppliedWritesAreActivity(t *testing.T) {
	c, data := newController(Limits{}), NewQuota(0, hclog.NewNullLogger())
	c.FollowData(data)
	for i, p := range []guardedState{addPartition(t, data), addPartition(t, data)} {
		before := c.writes.count()
		p.expect(true, kv.Command{Op: kv.OpPut, Key: "k", Value: []byte("v")})
		if c.writes.count() == before {
			t.Errorf("a write to partition %d does not count", i)
		}
	}
}
