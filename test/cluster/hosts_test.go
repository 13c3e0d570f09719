// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"net/http"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// The HTTP API accepts the host names in HTTPHosts, such as the name of a proxy, and rejects unknown names.
func TestAllowedHTTPHosts(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) { cfg.HTTPHosts = []string{"kv.example.com"} }})
		c.Leader("default")
		for host, want := range map[string]int{
			"kv.example.com": http.StatusOK, "KV.example.com.:80": http.StatusOK, "localhost": http.StatusOK, "other.example.com": http.StatusForbidden,
		} {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+c.Node("a").HTTPAddr()+"/v1/status/leader", nil)
			if err != nil {
				t.Fatal(err)
			}
			r.Host = host
			resp, err := c.http().Do(r)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			if resp.StatusCode != want {
				t.Errorf("Host %s: status %d, want %d", host, resp.StatusCode, want)
			}
		}
	})
}
