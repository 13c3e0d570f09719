// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// catchingUp is a follower that applies the writes that it has missed while it reads its catalog.
type catchingUp struct {
	*endpointtest.Memory
	apply func()
}

func (b catchingUp) Catalog(ctx context.Context, partition string, c contract.Consistency) (kv.Catalog, contract.Meta, error) {
	b.apply()
	return b.Memory.Catalog(ctx, partition, c)
}

// A token must not receive what was written after its revocation, even if the server knew neither when the request arrived.
func TestRevocationDuringCatalogRead(t *testing.T) {
	for revoked, want := range map[string]int{"token": http.StatusForbidden, "policy": http.StatusOK} {
		leader := startGuarded(t, "deny")
		secret := leader.token("web", `service "web" { policy = "read" } node_prefix "" { policy = "read" }`)
		token := leader.made("GET /v1/acl/token/self", secret, "")
		ids := map[string]string{"token": token.AccessorID, "policy": token.Policies[0].ID}
		follower := &guarded{TB: t, Handler: endpointtest.Handler(catchingUp{leader.access.Memory, sync.OnceFunc(func() {
			leader.do("DELETE /v1/acl/"+revoked+"/"+ids[revoked], "")
			leader.do("PUT /v1/catalog/register", `{"Node": "later", "Address": "10.0.0.1", "Service": {"Service": "web"}}`)
		})}, wiring.Config{Access: leader.access})}
		if status, body := follower.call("GET /v1/health/service/web", secret, ""); status != want || strings.Contains(body, "later") {
			t.Errorf("after the deletion of the %s: got %d %s, want %d without the instance", revoked, status, body, want)
		}
	}
}
