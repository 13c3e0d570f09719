// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cataloghttp

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

type machine struct{ *kv.StateMachine }

func (m machine) Catalog(http.ResponseWriter, *http.Request, *request.Params, kv.Query) (acl.ReadableCatalog, error) {
	return acl.ReadableCatalog{All: m.StateMachine.Catalog()}, nil
}

// TestOnlyChangesAreDecoded fails if listing.elements does not reuse the previous elements.
func TestOnlyChangesAreDecoded(t *testing.T) {
	m := machine{kv.New()}
	register := func(node int, status string) {
		t.Helper()
		name := fmt.Sprint("n", node)
		cmd, err := kv.Register(&api.CatalogRegistration{
			Node: name, Address: "10.0.0.1", Service: &api.NodeService{ID: "web", Service: "web"},
			Check: &api.HealthCheck{Node: name, CheckID: "up", ServiceID: "web", Status: status},
		})
		if err == nil {
			_, err = m.Apply(kv.AppendBatch(nil, cmd))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	e := &Endpoints{node: new(request.Node), source: m, cache: memo.New(memo.Config{})}
	read := func(passing bool) (decoded []string) {
		t.Helper()
		l := &listing[string]{passing: passing, decode: func(rows *kv.Instance) string {
			decoded = append(decoded, rows.Node.Name())
			return ""
		}}
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
		if err := serveInstances(e, httptest.NewRecorder(), r, &request.Params{Rest: "web"}, l); err != nil {
			t.Fatal(err)
		}
		return decoded
	}
	for node := range 1000 {
		register(node, api.HealthPassing)
	}
	if decoded := read(true); len(decoded) != 1000 {
		t.Fatalf("the first read decoded %d instances", len(decoded))
	}
	register(7, api.HealthCritical)
	if decoded := read(true); len(decoded) > 0 {
		t.Errorf("a read without the changed instance decoded %d", len(decoded))
	}
	if decoded := read(false); !slices.Equal(decoded, []string{"n7"}) {
		t.Errorf("a read with the changed instance decoded %d", len(decoded))
	}
}
