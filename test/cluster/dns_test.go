// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/hashicorp/consul/sdk/freeport"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
)

// The servers are registered in the catalog, so DNS resolves them.
func TestDNS(t *testing.T) {
	t.Parallel() // in real time: DNS needs a real socket
	address := fmt.Sprintf("127.0.0.1:%d", freeport.GetOne(t))
	c := New(t, Options{Configure: func(cfg *node.Config) {
		if cfg.Node == "b" {
			cfg.DNSAddress = address
		}
	}})
	c.Leader("default")
	Eventually(t, "node b to answer for the servers", func() error {
		m, _, err := new(dns.Client).Exchange(new(dns.Msg).SetQuestion("consul.service.consul.", dns.TypeSRV), address)
		if err != nil {
			return err
		}
		if len(m.Answer) != 3 {
			return fmt.Errorf("%v", m)
		}
		return nil
	})
}

// TestDNSThroughClientNode resolves the same names on a server and on a client node, which reads the catalog over HTTP.
func TestDNSThroughClientNode(t *testing.T) {
	t.Parallel() // in real time: DNS needs a real socket
	ports := freeport.GetN(t, 2)
	addresses := []string{fmt.Sprint("127.0.0.1:", ports[0]), fmt.Sprint("127.0.0.1:", ports[1])}
	c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) {
		gossiping(cfg)
		cfg.DNSAddress = addresses[0]
	}})
	server := c.Node(c.Leader("default"))
	c.clientOn(c.net.base, "web", "a", func(cfg *node.Config) { cfg.DNSAddress, cfg.DNS.Freshness.Leader = addresses[1], true })
	Eventually(t, "the servers to be in the catalog", func() error { return resolves(addresses[1], "consul.", dns.TypeNS, "a.node.dc1.consul.") })
	c.expectResponse(server, "PUT /v1/catalog/register",
		`{"Node": "db.example", "Address": "192.0.2.1", "NodeMeta": {"rack": "7"}, "Service": {"Service": "db", "Address": "192.0.2.2"}}`, http.StatusOK, "")
	for _, address := range addresses {
		for _, tc := range []struct {
			name  string
			qtype uint16
			want  string
		}{
			{"DB.example.node.consul.", dns.TypeTXT, `"rack=7"`},
			{"example.node.consul.", dns.TypeA, "NOERROR"},
			{"1.2.0.192.in-addr.arpa.", dns.TypePTR, "db.example.node.dc1.consul."},
			{"2.2.0.192.in-addr.arpa.", dns.TypePTR, "db.service.consul."},
			{"db.service.west.consul.", dns.TypeA, "NXDOMAIN"},
			{"none.query.consul.", dns.TypeA, "NXDOMAIN"},
		} {
			Eventually(t, address+" to resolve "+tc.name, func() error { return resolves(address, tc.name, tc.qtype, tc.want) })
		}
	}
}

// resolves returns an error unless want equals the data of the first answer record or, if the answer section is empty,
// the response code.
func resolves(address, name string, qtype uint16, want string) error {
	m, _, err := new(dns.Client).Exchange(new(dns.Msg).SetQuestion(name, qtype), address)
	if err != nil {
		return err
	}
	got := dns.RcodeToString[m.Rcode]
	if len(m.Answer) > 0 {
		got = strings.TrimPrefix(m.Answer[0].String(), m.Answer[0].Header().String())
	}
	if got != want {
		return fmt.Errorf("want %s, got %v", want, m)
	}
	return nil
}
