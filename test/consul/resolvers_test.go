// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"encoding/csv"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/hashicorp/consul/sdk/freeport"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const backends = 8

// startWithBackends starts Holdfast with default-deny ACLs and a DNS token, and registers the service "web" on eight nodes.
func startWithBackends(t *testing.T) *server {
	t.Helper()
	const dnsToken = "0f6a9d2e-3c41-4b7a-8e55-91c0d7b3a264"
	s := startHoldfast(t, aclConfig+`acl { tokens { dns = "`+dnsToken+`" } }`)
	s.must(t, http.MethodPut, "/v1/acl/policy", rootToken, `{"Name": "dns", "Rules": "node_prefix \"\" { policy = \"read\" } service \"web\" { policy = \"read\" }"}`)
	s.must(t, http.MethodPut, "/v1/acl/token", rootToken, `{"SecretID": "`+dnsToken+`", "Policies": [{"Name": "dns"}]}`)
	for i := range backends {
		s.must(t, http.MethodPut, "/v1/catalog/register", rootToken,
			fmt.Sprintf(`{"Node": "web%d.rack1", "Address": "127.0.9.%d", "Service": {"Service": "web", "Port": 8080, "Tags": ["v1.2"]}}`, i, i+1))
	}
	return s
}

func TestHAProxy(t *testing.T) {
	t.Parallel()
	haproxy, s, port := program(t, "haproxy"), startWithBackends(t), freeport.GetOne(t)
	background(t, command(haproxy, "-db", "-f", writeFile(t, "haproxy.cfg", fmt.Sprintf(`
defaults
  mode http
  timeout connect 5s
  timeout client 1m
  timeout server 1m
resolvers holdfast
  nameserver local %s
  accepted_payload_size 8192
backend by_a
  server-template web 10 web.service.consul:8080 resolvers holdfast resolve-prefer ipv4 init-addr none
backend by_srv
  server-template web 10 _web._tcp.service.consul resolvers holdfast resolve-prefer ipv4 init-addr none
frontend stats
  bind 127.0.0.1:%d
  stats enable
  stats uri /
  stats show-legends
`, s.dns, port))))
	stats := &server{http: fmt.Sprintf("127.0.0.1:%d", port)}
	for _, backend := range []string{"by_a", "by_srv"} {
		var last string
		wait.Within(t, patience, "HAProxy has all servers in "+backend, func() bool {
			r, err := stats.try(http.MethodGet, "/;csv", "", "")
			rows, _ := csv.NewReader(strings.NewReader(r.body)).ReadAll() // none while it starts
			addresses := map[string]bool{}
			for _, row := range rows {
				for _, field := range row {
					if row[0] == backend && strings.HasPrefix(field, "127.0.9.") && strings.HasSuffix(field, ":8080") {
						addresses[field] = true
					}
				}
			}
			last = fmt.Sprint(addresses, err)
			return len(addresses) == backends
		}, &last)
	}
}

// TestUnbound resolves through a resolver that asks for one label at a time, and believes every NXDOMAIN (RFC 8020, RFC 9156).
func TestUnbound(t *testing.T) {
	t.Parallel()
	unbound, s, port := program(t, "unbound"), startWithBackends(t), freeport.GetOne(t)
	host, upstream, _ := net.SplitHostPort(s.dns)
	background(t, command(unbound, "-d", "-c", writeFile(t, "unbound.conf", fmt.Sprintf(`
server:
  interface: 127.0.0.1@%d
  outgoing-interface: 127.0.0.1
  do-ip6: no
  username: ""
  chroot: ""
  pidfile: ""
  use-syslog: no
  module-config: "iterator"
  do-not-query-localhost: no
  qname-minimisation: yes
  qname-minimisation-strict: yes
  local-zone: "." refuse
  local-zone: "consul." transparent
stub-zone:
  name: "consul"
  stub-addr: %s@%s
forward-zone:
  name: "."
  forward-addr: %[2]s@%[3]s
`, port, host, upstream))))
	for _, tc := range []struct {
		name    string
		qtype   uint16
		answers int
	}{
		{"web.service.consul.", dns.TypeA, backends},
		{"v1.2.web.service.dc1.consul.", dns.TypeA, backends},
		{"_web._tcp.service.consul.", dns.TypeSRV, backends},
		{"web3.rack1.node.consul.", dns.TypeA, 1},
	} {
		var last string
		wait.Within(t, patience, "unbound resolves "+tc.name, func() bool {
			m, _, err := (&dns.Client{Net: "tcp"}).Exchange(new(dns.Msg).SetQuestion(tc.name, tc.qtype), fmt.Sprintf("127.0.0.1:%d", port))
			last = fmt.Sprint(m, err)
			return err == nil && len(m.Answer) == tc.answers
		}, &last)
	}
}
