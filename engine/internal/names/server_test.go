// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package names

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"
	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// catalog is a Source.
type catalog struct {
	nodes    map[string]string
	services map[string][]api.ServiceEntry
}

func (c catalog) Node(_ context.Context, name string) (api.Node, bool, error) {
	address, ok := c.nodes[name]
	return api.Node{Node: name, Address: address}, ok, nil
}

func (c catalog) Service(_ context.Context, name string) ([]api.ServiceEntry, error) {
	return c.services[name], nil
}

// Query has one query, whose answer is in order.
func (c catalog) Query(_ context.Context, name string) (api.QueryResult, bool, error) {
	return api.QueryResult{Nodes: c.services["many"], DNS: api.QueryDNS{TTL: "1m30s"}}, name == "near.est", nil
}

func instance(node, address string, port int, status string, tags ...string) api.ServiceEntry {
	return api.ServiceEntry{Node: api.Node{Node: node, Address: address}, Service: api.NodeService{Port: port, Tags: tags}, Checks: []api.HealthCheck{{Status: status}}}
}

func TestAnswers(t *testing.T) {
	const patience = time.Minute // the client's default is 2 s
	many := []api.ServiceEntry{}
	for i := range 40 {
		many = append(many, instance(fmt.Sprint(i), fmt.Sprintf("10.0.1.%d", i), 1, api.HealthPassing))
	}
	address := fmt.Sprintf("127.0.0.1:%d", freeport.GetOne(t))
	s, err := Start(Config{Address: address, Datacenter: "dc1", Logger: hclog.NewNullLogger(), Source: catalog{
		nodes: map[string]string{"n1": "10.0.0.1", "n6": "fd00::6"},
		services: map[string][]api.ServiceEntry{
			"web":  {instance("n1", "10.0.0.1", 80, api.HealthPassing, "v1"), instance("n2", "10.0.0.2", 81, api.HealthWarning, "v2"), instance("n3", "10.0.0.3", 82, api.HealthCritical, "v1")},
			"mail": {instance("n1", "mail.example.net", 25, api.HealthPassing)}, "many": many, "down": {instance("n1", "10.0.0.1", 1, api.HealthCritical)},
		},
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}()
	for _, tc := range []struct {
		name  string
		of    uint16
		rcode int
		want  string
	}{
		{"n1.node.consul.", dns.TypeA, dns.RcodeSuccess, "A 10.0.0.1"},
		{"N1.Node.DC1.Consul.", dns.TypeA, dns.RcodeSuccess, "A 10.0.0.1"},
		{"n6.node.consul.", dns.TypeAAAA, dns.RcodeSuccess, "AAAA fd00::6"},
		{"n6.node.consul.", dns.TypeA, dns.RcodeSuccess, ""},
		{"n9.node.consul.", dns.TypeA, dns.RcodeNameError, ""},
		{"n1.node.dc2.consul.", dns.TypeA, dns.RcodeNameError, ""},
		{"web.service.consul.", dns.TypeA, dns.RcodeSuccess, "A 10.0.0.1|A 10.0.0.2"},
		{"v2.web.service.consul.", dns.TypeA, dns.RcodeSuccess, "A 10.0.0.2"},
		{"_web._v2.service.consul.", dns.TypeSRV, dns.RcodeSuccess, "SRV 1 1 81 0a000002.addr.dc1.consul."},
		{"_web._tcp.service.consul.", dns.TypeSRV, dns.RcodeSuccess, "SRV 1 1 80 0a000001.addr.dc1.consul.|SRV 1 1 81 0a000002.addr.dc1.consul."},
		{"0a000002.addr.dc1.consul.", dns.TypeA, dns.RcodeSuccess, "A 10.0.0.2"},
		{"zz.addr.consul.", dns.TypeA, dns.RcodeNameError, ""},
		{"mail.service.consul.", dns.TypeA, dns.RcodeSuccess, "CNAME mail.example.net."},
		{"none.query.consul.", dns.TypeA, dns.RcodeNameError, ""},
		{"down.service.consul.", dns.TypeA, dns.RcodeNameError, ""},
		{"service.consul.", dns.TypeA, dns.RcodeNameError, ""},
		{"consul.", dns.TypeA, dns.RcodeSuccess, ""},
		{"example.net.", dns.TypeA, dns.RcodeRefused, ""},
	} {
		for _, network := range []string{"udp", "tcp"} {
			c := dns.Client{Net: network, Timeout: patience}
			m, _, err := c.Exchange(new(dns.Msg).SetQuestion(tc.name, tc.of), address)
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, rr := range m.Answer {
				got = append(got, strings.Join(strings.Fields(rr.String())[3:], " "))
			}
			slices.Sort(got)
			if m.Rcode != tc.rcode || strings.Join(got, "|") != tc.want {
				t.Errorf("%s %s over %s: %s %v", tc.name, dns.TypeToString[tc.of], network, dns.RcodeToString[m.Rcode], got)
			}
		}
	}

	// The domain says who has authority over it.
	if m, _, err := (&dns.Client{Timeout: patience}).Exchange(new(dns.Msg).SetQuestion("consul.", dns.TypeSOA), address); err != nil || len(m.Answer) != 1 || len(m.Ns) > 0 {
		t.Errorf("%v, %v", m, err)
	}

	// What does not fit a packet is asked for over TCP.
	for network, want := range map[string]int{"udp": inPacket, "tcp": 40} {
		m, _, err := (&dns.Client{Net: network, Timeout: patience}).Exchange(new(dns.Msg).SetQuestion("many.service.consul.", dns.TypeA), address)
		if err != nil || len(m.Answer) != want || m.Truncated != (network == "udp") {
			t.Errorf("%s: %d answers, truncated %v, %v", network, len(m.Answer), m.Truncated, err)
		}
		for _, name := range []string{"near.est.query.consul.", "Near.Est.query.dc1.consul."} { // in the order that the query found, and to be kept
			m, _, err = (&dns.Client{Net: network, Timeout: patience}).Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA), address)
			if err != nil || len(m.Answer) != want || m.Answer[0].String() != name+"\t90\tIN\tA\t10.0.1.0" || m.Answer[2].(*dns.A).A.String() != "10.0.1.2" {
				t.Errorf("%s over %s: %v, %v", name, network, m, err)
			}
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, name := range []string{"web.service.consul.", "_a._b.service.dc1.consul.", "0a000001.addr.consul.", "_q._tcp.query.consul.", "a.b.query.consul.", "..consul.", ""} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		a := parse(name, "consul.", "dc1")
		if (a.kind == ofService || a.kind == ofNode) && strings.Contains(a.name, ".") {
			t.Errorf("%q: %+v", name, a)
		}
	})
}
