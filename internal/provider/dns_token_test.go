// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/terraform"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// TestAccDNSToken checks on a server and a client node that DNS keeps its token through the reloads and restarts of applies,
// whether it is declared or set through the API.
func TestAccDNSToken(t *testing.T) {
	t.Parallel()
	s := newSite(t, true)
	const secret = "6f1d7c0e-5b0a-4c55-9d55-3a1f0b6c2e11"
	const declared = "dns_token = \"" + secret + "\"\ndns_token_version = 1"
	const unknown = "dns_token = \"11111111-5b0a-4c55-9d55-3a1f0b6c2e11\"\ndns_token_version = 2"
	nodes := []string{"a", "b"}
	config := func(rotation, restart int, token string) string {
		return s.withNodes(`nodes = { a = {}, b = { server = false } }`, fmt.Sprintf(`
  ports          = { dns = 8600 }
  tls            = { certificate_rotation = %d }
  max_query_time = "1%dm"
  settings       = { "acl.enabled" = "true", "acl.default_policy" = "deny" }
  %s`, rotation, restart, token)) + fmt.Sprintf(`
resource "holdfast_acl_token" "dns" {
  location             = holdfast_cluster.c.location
  cluster_id           = holdfast_cluster.c.id
  policies             = ["global-management"]
  secret_id_wo         = %q
  secret_id_wo_version = 1
}`, secret)
	}
	resolves := func(want bool) resource.TestCheckFunc {
		return func(state *terraform.State) error {
			for _, node := range nodes {
				server := net.JoinHostPort(s.status(node).Spec.BindAddress, "8600")
				resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
					return new(net.Dialer).DialContext(ctx, network, server)
				}}
				s.eventually(time.Minute, func() error {
					found, err := resolver.LookupIP(t.Context(), "ip4", "consul.service.consul.")
					if (err == nil) != want {
						return errors.Join(fmt.Errorf("node %s resolves %v", node, found), err)
					}
					return nil
				})
				status, _ := json.Marshal(s.status(node))
				log, _ := os.ReadFile(s.fileOf(node, "engine.log"))
				if strings.Contains(state.String()+string(status)+string(log), secret) {
					return errors.New("the token is in the state, a status or a log")
				}
			}
			return nil
		}
	}
	setThroughAPI := func() {
		for _, node := range nodes {
			c, err := api.New(api.Config{Addresses: []string{s.status(node).Engine.HTTPAddress}, Header: http.Header{"X-Consul-Token": {secret}}})
			if err != nil {
				t.Fatal(err)
			}
			s.eventually(time.Minute, func() error { return c.SetAgentToken(t.Context(), "dns", secret) })
			c.Close()
		}
	}
	sameEngines := func(*terraform.State) error {
		for _, node := range nodes {
			if s.status(node).Engine.PID != s.pids[node] {
				return fmt.Errorf("the engine of %s was restarted", node)
			}
		}
		return nil
	}
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: s.providers(),
		CheckDestroy:             func(*terraform.State) error { return s.goneWithoutTrace() },
		Steps: []resource.TestStep{
			{Config: config(1, 1, declared), Check: resolves(true)},
			{PreConfig: s.recordPIDs, Config: config(1, 1, ""), Check: resource.ComposeTestCheckFunc(resolves(false), sameEngines)},
			{PreConfig: setThroughAPI, Config: config(2, 1, ""), Check: resolves(true)},
			{Config: config(2, 2, ""), Check: resolves(true)},
			{PreConfig: s.recordPIDs, Config: config(2, 2, unknown), Check: resolves(false)},
			{Config: config(2, 2, declared), Check: resource.ComposeTestCheckFunc(resolves(true), sameEngines)},
		},
	})
}
