// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// catalog is a Source with the other datacenters "west", and "dark", which does not respond.
type catalog []api.ServiceEntry

func (c catalog) Catalog(_ context.Context, datacenter string, _ Freshness) (Catalog, error) {
	switch datacenter {
	case "":
		return c, nil
	case "west":
		return catalog{entry("w1", "10.9.0.1", api.NodeService{Service: "web", Port: 80})}, nil
	case "dark":
		return nil, errors.New("no response")
	}
	return nil, ErrNoDatacenter
}

func (c catalog) Node(_ context.Context, name string) (api.Node, bool, error) {
	for _, e := range c {
		if strings.EqualFold(e.Node.Node, name) {
			return e.Node, true, nil
		}
	}
	return api.Node{}, false, nil
}

func (c catalog) NodesAt(context.Context, netip.Addr) (all []api.Node, _ error) {
	for _, e := range c {
		if !slices.ContainsFunc(all, func(n api.Node) bool { return n.Node == e.Node.Node }) {
			all = append(all, e.Node)
		}
	}
	return all, nil
}

func (c catalog) HasNodeBelow(_ context.Context, domain string) (bool, error) {
	return slices.ContainsFunc(c, func(e api.ServiceEntry) bool { return strings.HasSuffix(e.Node.Node, "."+domain) }), nil
}

func (c catalog) entries(service string) []api.ServiceEntry {
	return slices.DeleteFunc(slices.Clone(c), func(e api.ServiceEntry) bool { return e.Service.Service != service })
}

func (c catalog) Service(_ context.Context, name string) (*Service, error) {
	return NewService(c.entries(name)), nil
}

func (c catalog) ServicesAt(_ context.Context, address netip.Addr) (all []string, _ error) {
	for _, e := range c {
		if e.Service.Address == address.String() {
			all = append(all, e.Service.Service)
		}
	}
	return all, nil
}

// Query knows one prepared query, near.est, which returns the instances of the service "many" in order.
func (c catalog) Query(_ context.Context, e Execution) (api.QueryResult, bool, error) {
	return api.QueryResult{Nodes: c.entries("many"), DNS: api.QueryDNS{TTL: "1m30s"}}, e.Name == "near.est", nil
}

func entry(node, address string, service api.NodeService, statuses ...string) api.ServiceEntry {
	e := api.ServiceEntry{Node: api.Node{Node: node, Address: address}, Service: service}
	for _, status := range statuses {
		e.Checks = append(e.Checks, api.HealthCheck{Status: status})
	}
	return e
}

// many returns n instances of the service "many".
func many(n int) (c catalog) {
	for i := range n {
		c = append(c, entry(fmt.Sprint("m", i), fmt.Sprintf("10.1.%d.%d", i/256, i%256), api.NodeService{Service: "many", Port: 1}))
	}
	return c
}

func sample() catalog {
	weights := api.Weights{Passing: 10, Warning: 3}
	dual := entry("dual", "10.0.0.7", api.NodeService{Service: "dual"})
	dual.Node.TaggedAddresses = map[string]string{"lan_ipv6": "fd00::7"}
	dual.Node.Meta = map[string]string{"rack": " a`b\\ ", "rfc1035-note": "plain"}
	return catalog{
		entry("n1", "10.0.0.1", api.NodeService{Service: "consul", Port: 8300}),
		entry("n1", "10.0.0.1", api.NodeService{Service: "web", Port: 80, Tags: []string{"v1", "a.b"}, Weights: weights}, api.HealthPassing),
		entry("n2", "10.0.0.2", api.NodeService{Service: "web", Port: 81, Tags: []string{"V2"}, Weights: weights, Address: "10.0.2.2"}, api.HealthPassing, api.HealthWarning),
		entry("n3", "10.0.0.3", api.NodeService{Service: "web", Port: 82, Tags: []string{"v1"}}, api.HealthCritical),
		entry("n3", "10.0.0.3", api.NodeService{Service: "down"}, api.HealthCritical),
		entry("n6", "fd00::6", api.NodeService{Service: "six"}),
		entry("db.example", "10.0.0.4", api.NodeService{Service: "mail", Port: 25, Address: "mail.example.net"}),
		entry("n1", "10.0.0.1", api.NodeService{Service: "mixed", Port: 1}),
		entry("n2", "10.0.0.2", api.NodeService{Service: "mixed", Port: 2, Address: "mail.example.net"}),
		entry("n3", "10.0.0.3", api.NodeService{Service: "mixed", Port: 3, Address: "a..b"}),
		entry("with space", "10.0.0.5", api.NodeService{Service: "odd", Port: 1}),
		entry("n1", "10.0.0.1", api.NodeService{Service: "alias", Port: 1, Address: "n2.node.consul"}),
		entry("loop", "loop.node.consul", api.NodeService{Service: "loop"}),
		dual,
	}
}

func testServer(c catalog, o Options) *Server {
	return newServer(Config{Options: o, Datacenter: "dc1", Source: c, Logger: hclog.NewNullLogger()})
}
