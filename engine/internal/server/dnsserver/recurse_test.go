// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// listen serves a catalog under a domain on loopback, and returns the address.
func listen(t *testing.T, domain string, c catalog) string {
	t.Helper()
	address := fmt.Sprintf("127.0.0.1:%d", freeport.GetOne(t))
	s, err := Start(Config{Address: address, Domain: domain, Datacenter: "dc1", Source: c, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return address
}

func TestRecursors(t *testing.T) {
	refuses, upstream := listen(t, "other.test", nil), listen(t, "example.test", catalog{entry("mail", "192.0.2.1", api.NodeService{})})
	s := testServer(catalog{entry("n1", "10.0.0.1", api.NodeService{Service: "mail", Port: 25, Address: "mail.node.example.test"})},
		Options{Recursors: []string{refuses, upstream}, RecursorTimeout: time.Minute})
	for text, want := range map[string]string{
		"mail.node.example.test. A":   "A 192.0.2.1",
		"none.node.example.test. A":   "NXDOMAIN",
		"nobody.test. A":              "SERVFAIL",
		"1.2.0.192.in-addr.arpa. PTR": "PTR mail.node.dc1.example.test.",
	} {
		for _, network := range []string{"udp", "tcp"} {
			query := question(text)
			if m := ask(t, s, query, network); describe(m) != want || m.Id != query.Id {
				t.Errorf("%s over %s: %v, want %s", text, network, m, want)
			}
		}
	}
	// Call resolve directly to avoid the timeout of a query, which a loaded machine could exceed.
	q := question("mail.service.consul. A").Question[0]
	r, err := (&lookup{Server: s}).resolve(t.Context(), q, parse(q.Name, s.domains))
	if err != nil || len(r.answer) != 2 || r.answer[1].String() != "mail.node.example.test.\t0\tIN\tA\t192.0.2.1" {
		t.Errorf("the address behind a CNAME record: %v, %v", r.answer, err)
	}
}
