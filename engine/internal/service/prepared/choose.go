// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package prepared

import (
	"errors"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

var (
	// ErrNotFound means that no query matches the name or ID.
	ErrNotFound = errors.New("Query not found") //nolint:staticcheck // Consul's text, capital and all
	// ErrTemplateByID means that a template was requested by ID. Rendering it requires a name.
	ErrTemplateByID = errors.New("prepared query templates can only be resolved up by name, not by ID")
)

// Stored looks up query definitions.
type Stored interface {
	ByID(id string) (*api.PreparedQuery, bool)
	ByAlias(alias string) (*api.PreparedQuery, bool)
}

// Find resolves an ID or a name to a query. An exact name takes precedence, and then the template whose name is the
// longest prefix. A template is returned rendered.
func Find(all Stored, name string) (*api.PreparedQuery, error) {
	if name == "" || len(name) > MaxName {
		return nil, ErrNotFound
	}
	if q, ok := all.ByID(name); ok {
		if q.Template.Type != "" {
			return nil, ErrTemplateByID
		}
		return q, nil
	}
	alias := lower(name)
	for n := len(alias); n >= 0; n-- {
		of := alias[:n]
		if n == 0 {
			of = catchAllAlias
		}
		q, ok := all.ByAlias(of)
		switch {
		case ok && q.Template.Type != "":
			return render(q, name)
		case ok && n == len(alias):
			return q, nil
		}
	}
	return nil, ErrNotFound
}

// Matches reports whether an instance passes a query's filters.
func Matches(q *api.ServiceQuery, e *api.ServiceEntry) bool {
	return isHealthy(q, e.Checks) && tagged(q.Tags, e.Service.Tags) && containsMeta(e.Node.Meta, q.NodeMeta) && containsMeta(e.Service.Meta, q.ServiceMeta)
}

func isHealthy(q *api.ServiceQuery, checks []api.HealthCheck) bool {
	return !slices.ContainsFunc(checks, func(c api.HealthCheck) bool { return fails(q, &c) })
}

func fails(q *api.ServiceQuery, c *api.HealthCheck) bool {
	bad := c.Status == api.HealthCritical || q.OnlyPassing && c.Status != api.HealthPassing
	return bad && !slices.Contains(q.IgnoreCheckIDs, c.CheckID)
}

// A Mismatch is everything for which Matches rejects an instance.
type Mismatch struct {
	Checks []api.HealthCheck
	// Tags are as in the query, so that of an unwanted one starts with "!".
	Tags                  []string
	NodeMeta, ServiceMeta bool
}

// MismatchOf compares an instance with a query's filters.
func MismatchOf(q *api.ServiceQuery, e *api.ServiceEntry) Mismatch {
	return Mismatch{
		Checks:      slices.DeleteFunc(slices.Clone(e.Checks), func(c api.HealthCheck) bool { return !fails(q, &c) }),
		Tags:        slices.DeleteFunc(slices.Clone(q.Tags), func(tag string) bool { return tagged([]string{tag}, e.Service.Tags) }),
		NodeMeta:    !containsMeta(e.Node.Meta, q.NodeMeta),
		ServiceMeta: !containsMeta(e.Service.Meta, q.ServiceMeta),
	}
}

func tagged(wanted, tags []string) bool {
	for _, want := range wanted {
		name, unwanted := strings.CutPrefix(want, "!")
		if slices.ContainsFunc(tags, func(is string) bool { return strings.EqualFold(is, name) }) == unwanted {
			return false
		}
	}
	return true
}

// containsMeta reports whether meta has each of the wanted keys with the wanted value.
func containsMeta(meta, wanted map[string]string) bool {
	for name, want := range wanted {
		if v, ok := meta[name]; !ok || v != want {
			return false
		}
	}
	return true
}

// MayFailOver reports whether a query has other datacenters to try.
func MayFailOver(f *api.QueryFailover) bool {
	return f.NearestN > 0 || len(f.Datacenters) > 0 || len(f.Targets) > 0
}

// failoverOrder returns the failover datacenters in order, without duplicates. nearest lists the known datacenters, nearest
// first. Unknown ones are skipped.
func failoverOrder(f *api.QueryFailover, nearest []string) []string {
	all := slices.Clone(nearest[:min(max(f.NearestN, 0), len(nearest))])
	named := slices.Clone(f.Datacenters)
	for _, t := range f.Targets {
		named = append(named, t.Datacenter)
	}
	for _, name := range named {
		if name = strings.ToLower(name); slices.Contains(nearest, name) && !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return all
}
