// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/prepared"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// explainQuery explains the name of a prepared query. It reads the query's definition with the caller's token, and applies it to
// the instances that the caller may read.
//
// It does not execute the query with the DNS token, because that token may see more than the caller's. The result could then
// reveal that a query which the caller cannot read matches the name first, or that an instance which it cannot read keeps the
// query from failing over.
func (e *explanation) explainQuery(ctx context.Context, c Catalog) error {
	s := e.subject
	q, err := readAsCaller(ctx, e, s.datacenter, func(ctx context.Context, c remoteCatalog) (*api.PreparedQuery, error) {
		var response struct{ Query api.PreparedQuery }
		err := c.get(ctx, "/v1/query/"+s.name+"/explain", url.Values{}, &response)
		return &response.Query, err
	})
	if errors.Is(err, errNotFound) || isDenial(err) {
		return cmp.Or(e.noteUnknown(ctx, "prepared query", s.name, queryNames), e.identify(ctx))
	}
	if err != nil {
		return err
	}
	all, err := e.candidates(ctx, c, q.Service.Service)
	if err == nil && q.Token != "" {
		all, err = e.candidatesWithQueryToken(ctx, q, all)
	}
	if err == nil && len(all) == 0 {
		err = e.noteUnknown(ctx, "service", q.Service.Service, serviceNames)
	}
	if err == nil {
		err = e.judge(ctx, s.datacenter, all, querySelection(&q.Service))
	}
	if err != nil {
		return err
	}
	return e.explainFailover(ctx, c, q)
}

func querySelection(q *api.ServiceQuery) selection {
	return selection{
		reasons: func(entry *api.ServiceEntry) []api.Reason { return mismatchReasons(prepared.MismatchOf(q, entry)) },
		group: func(served []candidate) group {
			g := group{ordered: true}
			for _, c := range served {
				if prepared.Matches(q, c.entry) {
					g = g.with(c.served)
				}
			}
			return g
		},
	}
}

func mismatchReasons(m prepared.Mismatch) (all []api.Reason) {
	for n := range m.Checks {
		all = append(all, checkReason(&m.Checks[n], "the query's OnlyPassing"))
	}
	for _, tag := range m.Tags {
		if name, unwanted := strings.CutPrefix(tag, "!"); unwanted {
			all = append(all, reason(api.ReasonTag, "it has the tag %s, which the query excludes", quote(name)))
		} else {
			all = append(all, reason(api.ReasonTag, "it lacks the tag %s", quote(name)))
		}
	}
	if m.NodeMeta {
		all = append(all, reason(api.ReasonMetadata, "the metadata of its node does not match the query's NodeMeta"))
	}
	if m.ServiceMeta {
		all = append(all, reason(api.ReasonMetadata, "its metadata does not match the query's ServiceMeta"))
	}
	return all
}

// candidatesWithQueryToken replaces the candidates of a query whose definition includes a token.
//
// Such a query reads the catalog with that token, regardless of who executes it. The caller can therefore execute it, and receives
// the same instances as DNS. Results from another datacenter are ignored here, because explainFailover reports them.
func (e *explanation) candidatesWithQueryToken(ctx context.Context, q *api.PreparedQuery, all []candidate) ([]candidate, error) {
	result, err := readAsCaller(ctx, e, e.subject.datacenter, func(ctx context.Context, c remoteCatalog) (api.QueryResult, error) {
		result, _, err := c.Query(ctx, Execution{Name: e.subject.name})
		return result, err
	})
	switch {
	case isDenial(err):
		e.failure = servfail("the token of the query is refused", "Update the query with a valid token.")
	case err != nil:
		return nil, err
	case !strings.EqualFold(result.Datacenter, cmp.Or(e.subject.datacenter, e.cfg.Datacenter)):
		result.Nodes = nil
	}
	var entries []api.ServiceEntry
	for _, c := range all {
		if c.current != nil {
			entries = append(entries, *c.current)
		}
	}
	return candidatesOfExecution(q, entries, result.Nodes), nil
}

// candidatesOfExecution compares the entries that the caller has read with the results of an execution of the query. If the query
// selects an entry but has not returned it, the token with which it ran may not read that entry. All other entries count as
// visible to DNS, and the query's filters explain later why some of them are excluded.
func candidatesOfExecution(q *api.PreparedQuery, entries, results []api.ServiceEntry) (all []candidate) {
	returned := map[instanceKey]bool{}
	for n := range results {
		returned[keyOf(&results[n])] = true
	}
	for n := range entries {
		entry := &entries[n]
		one := candidate{entry: entry, current: entry}
		if returned[keyOf(entry)] || !prepared.Matches(&q.Service, entry) {
			one.served = NewInstance((*decoded)(entry))
		} else {
			one.absence = []api.Reason{reason(api.ReasonPermission, "the token with which the query runs may not read it")}
		}
		all = append(all, one)
	}
	return all
}

// explainFailover adds the instances of the datacenter that a query fails over to. That depends on all local instances and
// queries, so only a caller that may read them learns the result.
func (e *explanation) explainFailover(ctx context.Context, c Catalog, q *api.PreparedQuery) error {
	included := slices.ContainsFunc(e.out.Instances, func(i api.ExplainedInstance) bool { return i.Included })
	if included || e.failure != nil || !prepared.MayFailOver(&q.Service.Failover) {
		return nil
	}
	if !e.caller.MayAll(aclrules.Node, "", aclrules.Read) || !e.caller.MayAll(aclrules.Query, "", aclrules.Read) || !e.caller.May(aclrules.Service, q.Service.Service, aclrules.Read) {
		e.note(api.ReasonFailover, "the query may fail over to another datacenter, which is shown only to tokens that may read the service, all nodes and all queries")
		return nil
	}
	result := readAsDNS(ctx, e, func(ctx context.Context) (api.QueryResult, error) {
		result, _, err := c.Query(ctx, Execution{Name: e.subject.name})
		return result, err
	})
	datacenter := strings.ToLower(result.Datacenter)
	if datacenter == "" || datacenter == cmp.Or(e.subject.datacenter, e.cfg.Datacenter) {
		e.note(api.ReasonFailover, "the query finds no instances in other datacenters")
		return nil
	}
	entries, err := e.currentInstances(ctx, datacenter, q.Service.Service)
	if err != nil {
		return err
	}
	e.note(api.ReasonFailover, "the query fails over to the datacenter %s", quote(datacenter))
	return e.judge(ctx, datacenter, candidatesOfExecution(q, entries, result.Nodes), querySelection(&q.Service))
}
