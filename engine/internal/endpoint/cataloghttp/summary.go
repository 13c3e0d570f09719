// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cataloghttp

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// HealthSummary responds with the number of instances of each service in each status.
func (e *Endpoints) HealthSummary(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if p.Filter.Text != "" || len(p.NodeMeta) > 0 {
		return request.BadRequest("the summary supports neither ?filter nor ?node-meta")
	}
	q := kv.Query{Kind: kv.QueryChecks}.And(kv.QueryNodes, kv.QueryServices)
	c, err := e.source.Catalog(w, r, p, q)
	if err != nil {
		return err
	}
	services := c.All.Index(kv.Query{Kind: kv.QueryServices}.And(kv.QueryNodes))
	sight, err := e.narrow(r.Context(), p, c, lists.SightOf(c.ID), scope{kind: kv.QueryServices, version: services})
	if err != nil {
		return err
	}
	key, version := memo.Key(p.Partition, "health/summary", sight.Nodes, sight.Services), c.All.Index(q)
	body, err := memo.Get(r.Context(), e.cache, key, version, func(ctx context.Context, _ *memo.Body) (*memo.Body, int, error) {
		work := cpugate.Begin(ctx)
		defer work.Done()
		all, err := summarize(work, c.All, sight)
		if err != nil {
			return nil, 0, err
		}
		encoded, err := json.Marshal(all)
		body := memo.NewBody(encoded)
		return body, body.Size(), err
	})
	if err != nil {
		return err
	}
	return request.WriteShared(w, r, p, e.cache, key, version, body)
}

// summarize returns the services that have a visible instance, the worst first. It decodes no row.
func summarize(work *cpugate.Work, c kv.Catalog, sight lists.Sight) ([]api.ServiceSummary, error) {
	names := map[string]bool{}
	for _, service := range c.ServiceRows() {
		if err := work.Spend(lists.RowCost); err != nil {
			return nil, err
		}
		names[service.Name()] = true
	}
	all := []api.ServiceSummary{}
	for name := range names {
		instances := c.Instances(name, nil, nil)
		if err := work.Spend(len(instances) * lists.RowCost); err != nil {
			return nil, err
		}
		instances = slices.DeleteFunc(instances, func(one kv.Instance) bool { return one.Service.Name() != name || !sight.Sees(lists.NamesOf(&one)) })
		if len(instances) > 0 {
			all = append(all, summaryOf(name, instances))
		}
	}
	slices.SortFunc(all, func(a, b api.ServiceSummary) int {
		switch {
		case a.Status == b.Status:
			return cmp.Compare(a.Name, b.Name)
		case localstate.Worse(a.Status, b.Status):
			return -1
		}
		return 1
	})
	return all, nil
}

func summaryOf(name string, instances []kv.Instance) api.ServiceSummary {
	s := api.ServiceSummary{Name: name, Status: api.HealthPassing}
	tags, counts := map[string]bool{}, map[string]int{}
	for _, one := range instances {
		for _, tag := range one.Service.Tags() {
			tags[tag] = true
		}
		status := api.HealthPassing
		for _, check := range one.Checks {
			status = worse(status, check.Status())
		}
		counts[status]++
		s.Status = worse(s.Status, status)
	}
	s.Tags = append([]string{}, slices.Sorted(maps.Keys(tags))...)
	s.Passing, s.Warning, s.Critical = counts[api.HealthPassing], counts[api.HealthWarning], counts[api.HealthCritical]
	return s
}

func worse(a, b string) string {
	if localstate.Worse(b, a) {
		return b
	}
	return a
}
