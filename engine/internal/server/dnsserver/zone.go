// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/dnshost"
)

const (
	// serversService is the service that every server is registered as.
	serversService = "consul"
	maxNameServers = 3
)

// soa returns the SOA record of a domain. Its TTL is how long a negative response may be cached (RFC 2308).
func (s *Server) soa(domain string) dns.RR {
	t := s.cfg.SOA
	return &dns.SOA{
		Hdr: header(domain, dns.TypeSOA, t.MinTTL), Ns: "ns." + domain, Mbox: "hostmaster." + domain, Serial: uint32(time.Now().Unix()),
		Refresh: seconds(t.Refresh), Retry: seconds(t.Retry), Expire: seconds(t.Expire), Minttl: seconds(t.MinTTL),
	}
}

// apex returns the records of the domain itself. Some of the healthy servers are its name servers.
func (l *lookup) apex(ctx context.Context, c Catalog, q dns.Question, s subject) (result, error) {
	r := result{exists: true, additional: map[string][]dns.RR{}}
	if q.Qtype != dns.TypeSOA && q.Qtype != dns.TypeNS {
		return r, nil
	}
	servers, err := c.Service(ctx, serversService)
	if err != nil {
		return result{}, err
	}
	for server := range servers.served(false).all.sample() {
		if len(r.answer) == maxNameServers {
			break
		}
		target, h := server.Target(l.zone("", s.domain))
		r.answer = append(r.answer, &dns.NS{Hdr: header(s.domain, dns.TypeNS, l.cfg.NodeTTL), Ns: target})
		r.additional[target] = addressRecords(target, h, dns.TypeANY, l.cfg.NodeTTL)
	}
	if q.Qtype == dns.TypeSOA {
		r.answer, r.authority = []dns.RR{l.soa(s.domain)}, r.answer
	}
	return r, nil
}

// reverse returns the PTR records of the nodes that have an address, or else of the first service that has it.
func (l *lookup) reverse(ctx context.Context, c Catalog, q dns.Question, s subject) (result, error) {
	nodes, err := c.NodesAt(ctx, s.address)
	if err != nil {
		return result{}, err
	}
	var names []string
	for i := range nodes {
		if isAt(&nodes[i], s.address) {
			names = append(names, l.nodePointer(nodes[i].Node))
		}
	}
	if len(names) == 0 {
		services, err := c.ServicesAt(ctx, s.address)
		if err != nil {
			return result{}, err
		}
		if len(services) > 0 {
			names = []string{l.serviceName(slices.Min(services))}
		}
	}
	var r result
	for _, name := range names {
		if dnshost.IsName(name) && q.Qtype == dns.TypePTR {
			r.exists, r.answer = true, append(r.answer, &dns.PTR{Hdr: header(q.Name, dns.TypePTR, 0), Ptr: name})
		}
	}
	return r, nil
}

// isAt reports whether DNS gives a node that address.
func isAt(n *api.Node, address netip.Addr) bool {
	h, _ := dnshost.OfNode(n)
	return h.V4 == address || h.V6 == address
}

// nodePointer returns the name by which a PTR record refers to a node.
func (s *Server) nodePointer(node string) string { return node + ".node." + s.zone("", s.cfg.Domain) }

// serviceName returns the name of a service in this datacenter.
func (s *Server) serviceName(service string) string { return service + ".service." + s.cfg.Domain }
