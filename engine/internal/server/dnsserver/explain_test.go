// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

// constantAPI is an HTTP API that has one response to all requests.
type constantAPI struct{ response any }

func (c constantAPI) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	err := json.NewEncoder(w).Encode(c.response)
	return w.Result(), err
}

// An explanation decodes a large response in its turn, although the response has too few instances to need one for judging.
func TestLargeExplanationsTakeTurns(t *testing.T) {
	for size, want := range map[int]bool{10: false, 1 << 20: true} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			queued := false
			closed := cpugate.New(0, func() {
				queued = true
				cancel()
			})
			instances := catalog{entry("n1", "10.0.0.1", api.NodeService{ID: "web", Service: "web", Tags: []string{strings.Repeat("x", size)}})}
			x := NewExplainer(Config{Datacenter: "dc1", Source: instances, Logger: hclog.NewNullLogger()}, true)
			manager := func(context.Context) (*acl.Identity, error) { return acl.Manager("root"), nil }
			in := Inquiry{DNSQuestion: api.DNSQuestion{Service: "web"}, Requests: constantAPI{instances}, Caller: manager, Token: manager}
			_, err := x.Explain(closed.For(ctx, budget.Client{}), in)
			if queued != want || (err != nil) != want {
				t.Errorf("with a tag of %d bytes: queued = %t, want %t; error: %v", size, queued, want, err)
			}
		})
	}
}
