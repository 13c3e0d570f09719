// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

func (h *handler) healthNode(w http.ResponseWriter, r *http.Request, p *params) error {
	if p.rest == "" {
		return badRequest("Missing node name")
	}
	c, err := h.catalog(w, r, p, kv.Query{Kind: kv.QueryNodeChecks, Key: p.rest})
	if err != nil {
		return err
	}
	checks := []api.HealthCheck{}
	if n, ok := c.Node(p.rest); ok {
		checks = append(checks, c.ChecksOf(n.Node)...)
	}
	return writeFiltered(w, p, checks)
}

// healthChecks responds with the checks of a service, excluding node checks.
func (h *handler) healthChecks(w http.ResponseWriter, r *http.Request, p *params) error {
	all, err := h.serviceInstances(w, r, p)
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
	if p.near == "" {
		slices.SortFunc(checks, func(a, b api.HealthCheck) int {
			return cmp.Or(cmp.Compare(strings.ToLower(a.Node), strings.ToLower(b.Node)), cmp.Compare(strings.ToLower(a.CheckID), strings.ToLower(b.CheckID)))
		})
	}
	return writeFiltered(w, p, checks)
}

func (h *handler) healthState(w http.ResponseWriter, r *http.Request, p *params) error {
	switch p.rest {
	case "":
		return badRequest("Missing check state")
	case api.HealthAny, api.HealthPassing, api.HealthWarning, api.HealthCritical:
	default:
		return badRequest("unknown check state %q: use any, passing, warning or critical", p.rest)
	}
	c, err := h.catalog(w, r, p, kv.Query{Kind: kv.QueryChecks})
	if err != nil {
		return err
	}
	left := map[string]bool{} // nodes that do not match ?node-meta
	if len(p.nodeMeta) > 0 {
		for _, n := range c.Nodes() {
			left[n.Node] = !p.hasMeta(&n)
		}
	}
	checks := []api.HealthCheck{}
	for _, one := range c.Checks() {
		if !left[one.Node] && (p.rest == api.HealthAny || p.rest == one.Status) {
			checks = append(checks, one)
		}
	}
	h.nearest(r, p, c, func(from string, where proximity.Map) {
		proximity.Sort(checks, from, where, func(c *api.HealthCheck) string { return c.Node })
	})
	return writeFiltered(w, p, checks)
}

func (h *handler) healthService(w http.ResponseWriter, r *http.Request, p *params) error {
	only := p.hasPassing
	if p.passing != "" {
		var err error
		if only, err = strconv.ParseBool(p.passing); err != nil {
			return badRequest("Invalid value for ?passing")
		}
	}
	all, err := h.serviceInstances(w, r, p)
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
		withMeshFields(&entries[i].Service)
		if entries[i].Checks == nil {
			entries[i].Checks = []api.HealthCheck{}
		}
	}
	return writeFiltered(w, p, entries)
}
