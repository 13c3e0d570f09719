// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clients

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	consul "github.com/hashicorp/consul/api"
	"github.com/hashicorp/consul/sdk/freeport"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// TestQueries creates prepared queries on one node with the Consul client and executes them on the others, over HTTP
// and DNS.
func TestQueries(t *testing.T) {
	ports := freeport.GetN(t, 3)
	c := startWith(t, cluster.Options{Configure: func(cfg *node.Config) {
		cfg.Gossip = &node.Gossip{Probe: 200 * time.Millisecond}
		cfg.DNSAddress = fmt.Sprintf("127.0.0.1:%d", ports[cfg.Node[0]-'a'])
	}})
	at, leader := c.Follower("default"), c.Leader("default")
	here, there := client(t, c, at), client(t, c, leader)
	for i, name := range c.Names() { // one instance per server; an external one follows
		// Through the node's agent API: anti-entropy would remove a service that is only in the catalog.
		if err := client(t, c, name).Agent().ServiceRegister(&consul.AgentServiceRegistration{
			ID: "web", Name: "web", Address: fmt.Sprintf("10.0.0.%d", i+1), Port: 80, Tags: []string{"v1"}}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := here.Catalog().Register(&consul.CatalogRegistration{Node: "old", Address: "10.0.0.9", Service: &consul.AgentService{Service: "web", Tags: []string{"v1", "old"}}}, nil); err != nil {
		t.Fatal(err)
	}
	cluster.Eventually(t, "all instances in the catalog", func() error {
		all, _, err := here.Catalog().Service("web", "", nil)
		if err == nil && len(all) != 4 {
			err = fmt.Errorf("%d instances", len(all))
		}
		return err
	})

	queries := here.PreparedQuery()
	session := must2(here.Session().CreateNoChecks(nil, nil))(t)
	id := must2(queries.Create(&consul.PreparedQueryDefinition{Name: "web", Session: session,
		Service: consul.ServiceQuery{Service: "web", Near: "_agent", OnlyPassing: true, Tags: []string{"v1", "!old"}}, DNS: consul.QueryDNSOptions{TTL: "10s"}}, nil))(t)
	template := must2(queries.Create(&consul.PreparedQueryDefinition{Name: "find-", Template: consul.QueryTemplate{Type: "name_prefix_match", Regexp: "^find-(.+?)-(.+)$"},
		Service: consul.ServiceQuery{Service: "${match(1)}", Tags: []string{"${match(2)}"}}}, nil))(t)
	if all := must2(there.PreparedQuery().List(nil))(t); len(all) != 2 {
		t.Errorf("%d queries", len(all))
	}
	if got := must2(there.PreparedQuery().Get(id, nil))(t); len(got) != 1 || got[0].Session != session || got[0].Service.Tags[1] != "!old" {
		t.Errorf("%+v", got)
	}

	// Each node sorts itself first and has network coordinates for the others.
	for _, name := range c.Names() {
		one := client(t, c, name)
		found := must2(one.PreparedQuery().Execute("web", nil))(t)
		if len(found.Nodes) != 3 || found.Nodes[0].Node.Node != name || found.DNS.TTL != "10s" || found.Datacenter != "dc1" {
			t.Errorf("at %s: %+v", name, found)
		}
		cluster.Eventually(t, "the coordinates of all nodes", func() error {
			all, _, err := one.Coordinate().Nodes(nil)
			if err == nil && (len(all) != 3 || !all[0].Coord.IsValid() || all[0].Coord.DistanceTo(all[1].Coord) <= 0) {
				err = fmt.Errorf("%+v", all)
			}
			return err
		})
		for _, near := range c.Names() {
			if all := must2(one.Catalog().Service("web", "", &consul.QueryOptions{Near: near}))(t); all[0].Node != near || all[3].Node != "old" {
				t.Errorf("at %s, near %s: %s first, %s last", name, near, all[0].Node, all[3].Node)
			}
		}
		if all := must2(one.Catalog().Nodes(&consul.QueryOptions{Near: "_agent"}))(t); all[0].Node != name {
			t.Errorf("%s is not the nearest to itself", name)
		}
		// DNS is served from the node's local state, which may lag.
		cluster.Eventually(t, "DNS to have the query", func() error {
			addresses, err := resolver(ports[name[0]-'a']).LookupHost(t.Context(), "web.query.consul.")
			if slices.Sort(addresses); err == nil && strings.Join(addresses, " ") != "10.0.0.1 10.0.0.2 10.0.0.3" {
				err = fmt.Errorf("%v", addresses)
			}
			return err
		})
	}
	if found := must2(there.PreparedQuery().Execute("find-web-old", nil))(t); len(found.Nodes) != 1 || found.Nodes[0].Node.Node != "old" {
		t.Errorf("%+v", found)
	}
	if all := must(there.Coordinate().Datacenters())(t); len(all) != 1 || len(all[0].Coordinates) != 3 {
		t.Errorf("%+v", all)
	}

	// One query is deleted with its session, the other explicitly.
	if _, err := there.Session().Destroy(session, nil); err != nil {
		t.Fatal(err)
	}
	if _, _, err := queries.Execute("web", nil); err == nil || !strings.Contains(err.Error(), "Query not found") {
		t.Errorf("executing a query whose session was destroyed: %v", err)
	}
	if _, err := queries.Update(&consul.PreparedQueryDefinition{ID: template, Name: "other", Service: consul.ServiceQuery{Service: "web"}}, nil); err != nil {
		t.Error(err)
	}
	if _, err := queries.Delete(template, nil); err != nil {
		t.Error(err)
	}
	if all := must2(queries.List(nil))(t); len(all) != 0 {
		t.Errorf("%+v", all)
	}
}

func resolver(port int) *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, fmt.Sprintf("127.0.0.1:%d", port))
	}}
}

// must2 is like must for functions with an additional result, which it discards.
func must2[T, M any](v T, _ M, err error) func(t *testing.T) T { return must(v, err) }
