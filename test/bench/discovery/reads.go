// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// A query is a read, and the state that its response must show.
type query struct {
	path  string
	parse parser
	want  int
	plain bool // never accepts gzip
}

func readWorkloads(s size) []workload {
	var small []query
	for i := range s.Watchers {
		small = append(small, query{path: s.small(i).path() + "?stale&passing", parse: s.small(i).instances(anyNode)})
	}
	large := query{path: s.large().path() + "?stale&passing", parse: s.large().instances(anyNode)}
	plain := large
	plain.plain = true
	filtered := query{
		path:  s.large().path() + "?stale&filter=" + url.QueryEscape(`Service.Meta.version == "1"`),
		parse: s.large().instances(func(node int) bool { return version(node) == "1" }),
	}
	one := s.small(1)
	return []workload{
		{name: "read/small", title: fmt.Sprintf("health/service, %d instances", smallInstances), measure: read(8, small...)},
		{name: "read/large", title: fmt.Sprintf("health/service, %d instances", s.Large), measure: read(1, large), targets: goals{cpuPerRequest: better(20)}},
		{name: "read/large-plain", title: "the same without gzip", measure: read(1, plain), targets: goals{cpuPerRequest: better(20)}},
		{name: "read/large-filter", title: fmt.Sprintf("health/service, %d instances, with a filter that keeps a tenth", s.Large), measure: read(1, filtered)},
		{name: "read/services", title: "catalog/services", measure: read(1, s.serviceNames("", anyNode))},
		{
			name: "read/services-meta", title: "the same with node-meta of a hundredth of the nodes",
			measure: read(1, s.serviceNames("&node-meta=rack:r1", func(node int) bool { return rack(node) == "r1" })),
		},
		{name: "read/checks", title: "health/state/any", measure: read(1, checks("any?stale", s.Nodes*(slots+1), func(check) bool { return true }))},
		{
			name: "read/checks-filter", title: "the same with a filter that keeps one small service",
			measure: read(1, checks("any?stale&filter="+url.QueryEscape(fmt.Sprintf("ServiceName == %q", one.name)), one.count,
				func(c check) bool { return c.ServiceName == one.name })),
		},
		{
			name: "read/critical", title: fmt.Sprintf("health/state/critical, %d checks", s.Nodes/100), targets: goals{cpuPerRequest: atMost(1)},
			measure: read(1, checks("critical?stale", s.Nodes/100, func(c check) bool { return c.Status == api.HealthCritical })),
		},
	}
}

// read sends stale reads to a follower, in turn. Only the follower's CPU time counts.
func read(clients int, queries ...query) measurement {
	return withCatalog(func(ctx context.Context, t *trial) error {
		_, follower, err := t.roles(ctx)
		if err != nil {
			return err
		}
		return t.runLoad(ctx, load{clients: clients, payers: []*node{follower}, request: func(ctx context.Context, _, i int) error {
			q, reader := queries[i%len(queries)], t.app(follower)
			reader.gzip = reader.gzip && !q.plain
			return reader.expect(ctx, q.path, q.parse, q.want)
		}})
	})
}

// serviceNames is a query for the services on the nodes that keep accepts.
func (s size) serviceNames(parameters string, keep func(node int) bool) query {
	want := map[string]bool{}
	for node := range s.Nodes {
		for slot := 0; slot < slots && keep(node); slot++ {
			want[s.service(node, slot).name] = true
		}
	}
	return query{path: "/v1/catalog/services?stale" + parameters, want: len(want), parse: newParser(func(got map[string][]string) (int, error) {
		delete(got, "consul") // the servers
		for name := range got {
			if !want[name] {
				return 0, wrongf("unexpected service %s", name)
			}
		}
		return len(got), nil
	})}
}

// checks is a query for count checks, all of which match. It ignores the checks of the cluster's own nodes.
func checks(path string, count int, matches func(check) bool) query {
	return query{path: "/v1/health/state/" + path, want: count, parse: newParser(func(got []check) (n int, err error) {
		for _, c := range got {
			if !matches(c) {
				return 0, wrongf("unexpected check %+v", c)
			}
			if strings.HasPrefix(c.Node, "node-") {
				n++
			}
		}
		return n, nil
	})}
}

// register adds instances on new nodes, one per request, and reads the last of each client back.
func register(ctx context.Context, t *trial) error {
	last := make([]int, writers)
	at := func(i int) (node, slot int) { return t.size.Nodes + i/slots, i % slots }
	err := t.runLoad(ctx, load{clients: writers, payers: t.nodes(), throughput: true, request: func(ctx context.Context, client, i int) error {
		node, slot := at(i)
		registration := nodeFields(node, "NodeMeta")
		instance, check := t.size.instance(node, slot)
		registration["Service"], registration["Checks"] = instance, []object{check}
		if slot == 0 {
			registration["Checks"] = []object{check, nodeCheckOf(node, false)}
		}
		err := t.app(t.servers[client%serverCount]).write(ctx, "/v1/catalog/register", registration)
		if err == nil {
			last[client] = i + 1
		}
		return err
	}})
	for _, i := range last {
		if err != nil || i == 0 {
			continue
		}
		node, slot := at(i - 1)
		var got struct{ Services map[string]struct{} }
		err = t.await(ctx, "a read", func(ctx context.Context) error {
			return t.app(t.servers[0]).get(ctx, "/v1/catalog/node/"+nodeName(node), &got)
		})
		name := t.size.service(node, slot).name
		if _, ok := got.Services[name]; err == nil && !ok {
			err = wrongf("%s lacks its registered instance of %s", nodeName(node), name)
		}
	}
	return err
}
