// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/hashicorp/consul/sdk/freeport"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// A prepared query that is executed through a client node sorts results by distance from that node, whichever server
// handles it.
func TestQueryOfClientNode(t *testing.T) {
	tier.Costly(t)
	t.Parallel() // in real time: DNS needs a real socket
	c := New(t, Options{Configure: gossiping})
	address := fmt.Sprintf("127.0.0.1:%d", freeport.GetOne(t))
	cl := c.clientOn(&view{net: c.net, node: "web"}, "web", "a", func(cfg *node.Config) { cfg.DNSAddress = address })
	for _, name := range c.Names() {
		c.awaitLevel(name, kv.LatestLevel())
	}
	for i, on := range []interface{ HTTPAddr() string }{c.Node("a"), c.Node("b"), c.Node("c"), cl} {
		c.expectResponse(on, "PUT /v1/agent/service/register", fmt.Sprintf(`{"Name": "db", "Address": "10.0.0.%d"}`, i+1), http.StatusOK, "")
		c.awaitResponse(cl, "/v1/health/service/db?passing", fmt.Sprintf(`"10.0.0.%d"`, i+1))
	}
	if status, text := c.request(cl, http.MethodPost, "/v1/query", `{"Name": "db", "Service": {"Service": "db", "Near": "_agent"}, "DNS": {"TTL": "7s"}}`); status != http.StatusOK {
		t.Fatal(text)
	}
	for _, near := range []string{"", "?near=_ip"} {
		Eventually(t, "the query to find every instance", func() error { // gossip may briefly declare a paused node failed
			var found api.QueryResult
			_, text := c.request(cl, http.MethodGet, "/v1/query/db/execute"+near, "")
			if err := json.Unmarshal([]byte(text), &found); err != nil || len(found.Nodes) != 4 || near == "" && found.Nodes[0].Node.Node != "web" {
				return fmt.Errorf("%s: %s", near, text)
			}
			return nil
		})
	}
	Eventually(t, "a server to have the client node's coordinate", func() error {
		if status, text := c.request(cl, http.MethodGet, "/v1/coordinate/node/WEB", ""); status != http.StatusOK || !strings.Contains(text, `"Vec":[`) {
			return fmt.Errorf("%d %s", status, text)
		}
		return nil
	})
	Eventually(t, "the client to answer by DNS", func() error {
		m, _, err := new(dns.Client).Exchange(new(dns.Msg).SetQuestion("db.query.consul.", dns.TypeA), address)
		if err != nil {
			return err
		}
		if len(m.Answer) != 3 || m.Answer[0].String() != "db.query.consul.\t7\tIN\tA\t10.0.0.4" {
			return fmt.Errorf("%v", m)
		}
		return nil
	})
	if m, _, err := (&dns.Client{Timeout: waitTimeout}).Exchange(new(dns.Msg).SetQuestion("none.query.consul.", dns.TypeA), address); err != nil || m.Rcode != dns.RcodeNameError {
		t.Errorf("%v, %v", m, err)
	}
}
