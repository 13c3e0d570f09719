// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/hashicorp/consul/sdk/freeport"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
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

// Near = "_ip" puts the client's own instance first, over HTTP and DNS, at a server and through a client node.
func TestQueryNearTheClient(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		names := []string{"127.0.0.1:8600", "127.0.0.1:8601"}
		c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) {
			gossiping(cfg)
			cfg.DNSAddress, cfg.ListenDNS = names[0], cfg.ListenHTTP
		}})
		c.awaitLevel("a", kv.LatestLevel())
		client := c.clientOn(c.net.base, "client", "a", func(cfg *node.Config) { cfg.DNSAddress, cfg.ListenDNS = names[1], cfg.ListenHTTP })
		c.awaitResponse(client, "/v1/catalog/node/client", `"Node":"client"`)
		var addresses []string
		for i := range 8 {
			addresses = append(addresses, fmt.Sprint("192.0.2.", i+1))
			body := fmt.Sprintf(`{"Node": "n%d", "Address": %q, "Service": {"Service": "db"}}`, i, addresses[i])
			c.expectResponse(client, "PUT /v1/catalog/register", body, http.StatusOK, "")
		}
		c.expectResponse(client, "POST /v1/query", `{"Name": "db", "Service": {"Service": "db", "Near": "_ip"}}`, http.StatusOK, "")
		for i, at := range []endpoint{c.Node("a"), client} {
			for _, address := range addresses {
				if got := c.firstOverHTTP(at, address+", 198.51.100.1"); got != address {
					t.Errorf("node %d, over HTTP: %s gets %s first", i, address, got)
				}
				if got := c.firstOverDNS(names[i], address); got != address {
					t.Errorf("node %d, over DNS: %s gets %s first", i, address, got)
				}
			}
		}
		var found api.QueryResult
		text := c.expectResponse(client, "GET /v1/query/db/execute?dns-type=A&dns-records=4", "", http.StatusOK, "")
		if err := json.Unmarshal([]byte(text), &found); err != nil || len(found.Nodes) != 4 {
			t.Errorf("a response of four records fetches %s", text)
		}
		if r := c.read(client, "/v1/catalog/nodes?dns-address=198.51.100.1"); r.header.Get("X-Holdfast-No-Services") == "" {
			t.Errorf("a reverse lookup of an unknown address needs a second request: %+v", r)
		}
	})
}

// firstOverHTTP returns the address of the first result of the query db.
func (c *Cluster) firstOverHTTP(at endpoint, forwardedFor string) string {
	c.tb.Helper()
	r, _ := http.NewRequestWithContext(c.tb.Context(), http.MethodGet, "http://"+at.HTTPAddr()+"/v1/query/db/execute", nil)
	r.Header.Set("X-Forwarded-For", forwardedFor)
	resp, err := c.http().Do(r)
	if err != nil {
		c.tb.Fatal(err)
	}
	defer resp.Body.Close()
	var found api.QueryResult
	if err := json.NewDecoder(resp.Body).Decode(&found); err != nil || len(found.Nodes) == 0 {
		c.tb.Fatalf("%s: %+v, %v", resp.Status, found, err)
	}
	return found.Nodes[0].Node.Address
}

// firstOverDNS is like firstOverHTTP, for a resolver that names its client in a subnet.
func (c *Cluster) firstOverDNS(server, client string) string {
	c.tb.Helper()
	query := new(dns.Msg).SetQuestion("db.query.consul.", dns.TypeA).SetEdns0(1232, false)
	query.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_SUBNET{Code: dns.EDNS0SUBNET, Family: 1, SourceNetmask: 32, Address: net.ParseIP(client)}}
	conn := &dns.Conn{Conn: c.connect(server)}
	defer conn.Close()
	if err := conn.WriteMsg(query); err != nil {
		c.tb.Fatal(err)
	}
	m, err := conn.ReadMsg()
	if err != nil || len(m.Answer) == 0 {
		c.tb.Fatalf("%v, %v", m, err)
	}
	return dns.Field(m.Answer[0], 1)
}
