// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/miekg/dns"
)

// dnsTimeout is the default of glibc's resolver.
const dnsTimeout = 5 * time.Second

// A question is a DNS query, and the verification of its response.
type question struct {
	name   string
	kind   uint16
	verify func(*dns.Msg) error
}

// A place selects the node that receives queries, and the nodes whose CPU time counts.
type place func(t *trial, follower *node) (at *node, payers []*node)

func atServer(_ *trial, follower *node) (*node, []*node) { return follower, []*node{follower} }
func atClient(t *trial, _ *node) (*node, []*node)        { return t.plainClient(), t.nodes() }
func atCache(t *trial, _ *node) (*node, []*node)         { return t.cachingClient(), t.nodes() }

func dnsWorkloads(s size) []workload {
	const popular = 50 // small services that are queried
	small := func(i int) question { return s.small(i % popular).question(dns.TypeA) }
	large := func(int) question { return s.large().question(dns.TypeA) }
	srv := func(int) question { return s.large().question(dns.TypeSRV) }
	title := func(where string, instances int) string {
		return fmt.Sprintf("DNS at %s, %d instances", where, instances)
	}
	const server, client, cache = "a server", "a client node", "a client node with use_cache"
	return []workload{
		{name: "dns/server-small", title: title(server, smallInstances), measure: resolve(atServer, 8, small)},
		{name: "dns/server-large", title: title(server, s.Large), measure: resolve(atServer, 4, large), targets: goals{rate: better(50)}},
		{name: "dns/server-srv", title: title(server, s.Large) + ", SRV records", measure: resolve(atServer, 4, srv)},
		{name: "dns/unknown-node", title: "DNS at a server, unknown node", measure: resolve(atServer, 1, unknownNode), targets: goals{cpuPerRequest: atMost(1)}},
		{name: "dns/ptr", title: "DNS at a server, PTR of a foreign address", measure: resolve(atServer, 1, foreignAddress), targets: goals{cpuPerRequest: atMost(1)}},
		{name: "dns/client-small", title: title(client, smallInstances), measure: resolve(atClient, 8, small), targets: goals{rate: better(5)}},
		{name: "dns/client-large", title: title(client, s.Large), measure: resolve(atClient, 4, large)},
		{name: "dns/cache-small", title: title(cache, smallInstances), measure: resolve(atCache, 8, small)},
		{name: "dns/cache-large", title: title(cache, s.Large), measure: resolve(atCache, 4, large), targets: goals{rate: better(10)}},
	}
}

// resolve sends queries over UDP, with one socket per client.
func resolve(where place, clients int, ask func(i int) question) measurement {
	return withCatalog(func(ctx context.Context, t *trial) error {
		_, follower, err := t.roles(ctx)
		if err != nil {
			return err
		}
		at, payers := where(t, follower)
		conns := make([]*dns.Conn, clients)
		for i := range conns {
			if conns[i], err = dialDNS(at); err != nil {
				return err
			}
			defer conns[i].Close()
		}
		return t.runLoad(ctx, load{clients: clients, payers: payers, throughput: clients > 1, request: func(ctx context.Context, client, i int) error {
			return ask(i).send(ctx, conns[client])
		}})
	})
}

func dialDNS(n *node) (*dns.Conn, error) { return dns.Dial("udp", net.JoinHostPort(n.ip, dnsPort)) }

func (q question) send(ctx context.Context, conn *dns.Conn) error {
	client := dns.Client{Timeout: dnsTimeout}
	reply, _, err := client.ExchangeWithConnContext(ctx, new(dns.Msg).SetQuestion(q.name, q.kind), conn)
	if err == nil {
		err = q.verify(reply)
	}
	if err != nil {
		return fmt.Errorf("DNS query for %s: %w", q.name, err)
	}
	return nil
}

// hasCode returns an error unless a response has a code. A response that reports a failure is not a wrong response.
func hasCode(reply *dns.Msg, want int) error {
	switch reply.Rcode {
	case want:
		return nil
	case dns.RcodeServerFailure:
		return fmt.Errorf("the response code is %s", dns.RcodeToString[reply.Rcode])
	}
	return wrongf("the response code is %s", dns.RcodeToString[reply.Rcode])
}

// question returns a query for A or SRV records, all of which must belong to instances of the service.
func (s service) question(kind uint16) question {
	return question{s.name + ".service.consul.", kind, func(reply *dns.Msg) error {
		if err := hasCode(reply, dns.RcodeSuccess); err != nil {
			return err
		}
		if len(reply.Answer) == 0 {
			return wrongf("no records")
		}
		for _, record := range reply.Answer {
			node := -1
			switch r := record.(type) {
			case *dns.A:
				if ip := r.A.To4(); ip != nil && ip[0] == 10 {
					node = int(ip[1])<<16 | int(ip[2])<<8 | int(ip[3])
				}
			case *dns.SRV:
				name, _, _ := strings.Cut(r.Target, ".")
				node = nodeNumber(name)
			}
			if record.Header().Rrtype != kind || !s.has(node) {
				return wrongf("unexpected record %s", record)
			}
		}
		return nil
	}}
}

func unknownNode(i int) question {
	return question{fmt.Sprintf("gone-%d.node.consul.", i), dns.TypeA, func(reply *dns.Msg) error { return hasCode(reply, dns.RcodeNameError) }}
}

// foreignAddress accepts any response code: without recursors, the systems and their versions differ.
func foreignAddress(int) question {
	return question{"1.2.0.192.in-addr.arpa.", dns.TypePTR, func(reply *dns.Msg) error {
		if len(reply.Answer) > 0 {
			return wrongf("unexpected record %s", reply.Answer[0])
		}
		return nil
	}}
}
