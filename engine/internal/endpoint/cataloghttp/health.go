// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cataloghttp

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

func (e *Endpoints) HealthNode(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if p.Rest == "" {
		return request.BadRequest("Missing node name")
	}
	c, err := e.source.Catalog(w, r, p, kv.Query{Kind: kv.QueryNodeChecks, Key: p.Rest})
	if err != nil {
		return err
	}
	checks := []api.HealthCheck{}
	if n, ok := c.Node(p.Rest); ok {
		checks = append(checks, c.ChecksOf(n.Node)...)
	}
	return request.WriteFiltered(w, p, checks)
}

// HealthChecks responds with the checks of a service, excluding node checks.
func (e *Endpoints) HealthChecks(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	all, err := e.serviceInstances(w, r, p)
	if err != nil {
		return err
	}
	checks := []api.HealthCheck{}
	for i := range all {
		for _, c := range all[i].Checks {
			if c.ServiceID != "" {
				checks = append(checks, c)
			}
		}
	}
	if p.Near == "" {
		slices.SortFunc(checks, func(a, b api.HealthCheck) int {
			return cmp.Or(cmp.Compare(strings.ToLower(a.Node), strings.ToLower(b.Node)), cmp.Compare(strings.ToLower(a.CheckID), strings.ToLower(b.CheckID)))
		})
	}
	return request.WriteFiltered(w, p, checks)
}

func (e *Endpoints) HealthState(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	switch p.Rest {
	case "":
		return request.BadRequest("Missing check state")
	case api.HealthAny, api.HealthPassing, api.HealthWarning, api.HealthCritical:
	default:
		return request.BadRequest("unknown check state %q: use any, passing, warning or critical", p.Rest)
	}
	c, err := e.source.Catalog(w, r, p, kv.Query{Kind: kv.QueryChecks})
	if err != nil {
		return err
	}
	left := map[string]bool{} // nodes that do not match ?node-meta
	if len(p.NodeMeta) > 0 {
		for _, n := range c.Nodes() {
			left[n.Node] = !p.HasMeta(&n)
		}
	}
	checks := []api.HealthCheck{}
	for _, one := range c.Checks() {
		if !left[one.Node] && (p.Rest == api.HealthAny || p.Rest == one.Status) {
			checks = append(checks, one)
		}
	}
	e.nearest(r, p, c, func(from string, where proximity.Map) {
		proximity.Sort(checks, from, where, func(c *api.HealthCheck) string { return c.Node })
	})
	return request.WriteFiltered(w, p, checks)
}

func (e *Endpoints) HealthService(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	only := p.HasPassing
	if p.Passing != "" {
		var err error
		if only, err = strconv.ParseBool(p.Passing); err != nil {
			return request.BadRequest("Invalid value for ?passing")
		}
	}
	all, err := e.serviceInstances(w, r, p)
	if err != nil {
		return err
	}
	entries := append([]api.ServiceEntry{}, all...)
	if only {
		entries = slices.DeleteFunc(entries, func(e api.ServiceEntry) bool {
			return slices.ContainsFunc(e.Checks, func(c api.HealthCheck) bool { return c.Status != api.HealthPassing })
		})
	}
	for i := range entries {
		request.WithMeshFields(&entries[i].Service)
		if entries[i].Checks == nil {
			entries[i].Checks = []api.HealthCheck{}
		}
	}
	return request.WriteFiltered(w, p, entries)
}
