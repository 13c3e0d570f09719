// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cataloghttp

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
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
	sorted := p.Near == "" // ?near sorts instances, and keeps the checks of each together
	l := &listing[api.HealthCheck]{key: memo.Key("health/checks", strconv.FormatBool(sorted)), decode: decodeCheck}
	return serveInstances(e, w, r, p, l, func(instances []kv.Instance) (checks []kv.Instance) {
		for _, one := range instances {
			for i, check := range one.Checks {
				if checkField(check, "ServiceID") != "" {
					checks = append(checks, kv.Instance{Node: one.Node, Service: one.Service, Checks: one.Checks[i : i+1]})
				}
			}
		}
		if sorted {
			slices.SortFunc(checks, compareChecks)
		}
		return checks
	})
}

func compareChecks(a, b kv.Instance) int {
	if a.Node != b.Node {
		if order := cmp.Compare(strings.ToLower(a.Node.Name()), strings.ToLower(b.Node.Name())); order != 0 {
			return order
		}
	}
	return cmp.Compare(strings.ToLower(checkField(a.Checks[0], "CheckID")), strings.ToLower(checkField(b.Checks[0], "CheckID")))
}

func decodeCheck(rows *kv.Instance) api.HealthCheck {
	return kv.CheckRow{Service: rows.Service, Check: rows.Checks[0]}.HealthCheck()
}

// checkField returns a string field of a check without decoding the row. The first occurrence of the quoted name and a colon
// is the field: quotes within strings are escaped, and only the last fields of a check have nested objects.
func checkField(check kv.Row, name string) (value string) {
	_, rest, _ := bytes.Cut(check.JSON(), []byte(`"`+name+`":`))
	if text, _, _ := bytes.Cut(bytes.TrimPrefix(rest, []byte(`"`)), []byte(`"`)); bytes.IndexByte(text, '\\') < 0 {
		return string(text)
	}
	_ = json.NewDecoder(bytes.NewReader(rest)).Decode(&value) // the row is valid JSON
	return value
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
	ctx, version := r.Context(), newestVersion(c.All, kv.QueryNodes, kv.QueryServices, kv.QueryChecks)
	l := listing[api.HealthCheck]{key: memo.Key("health/state", p.Rest), version: version, decode: decodeCheck}
	l.rows = func(yield func(kv.Instance, names) bool) {
		for one := range c.All.CheckRows(p.Rest, p.NodeMeta...) {
			if !yield(kv.Instance{Service: one.Service, Checks: []kv.Row{one.Check}}, namesOfCheck(one)) {
				return
			}
		}
	}
	l.sight, err = sightOf(c).within(ctx, e.cache, p, c, scope{"checks", version, func(yield func(names) bool) {
		for one := range c.All.CheckRows(api.HealthAny) {
			if !yield(namesOfCheck(one)) {
				return
			}
		}
	}})
	if err == nil && len(p.NodeMeta) > 0 { // the request is also about the nodes
		_, err = nodeSightOf(c).within(ctx, e.cache, p, c, nodeScope(c.All))
	}
	if err != nil {
		return err
	}
	return l.serve(e, w, r, p, c)
}

// namesOfCheck returns the names of a check's node and service. The node's name is spelled as in the check.
func namesOfCheck(one kv.CheckRow) names {
	return names{checkField(one.Check, "Node"), one.Service.Name()}
}

func (e *Endpoints) HealthService(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	only := p.HasPassing
	if p.Passing != "" {
		var err error
		if only, err = strconv.ParseBool(p.Passing); err != nil {
			return request.BadRequest("Invalid value for ?passing")
		}
	}
	l := &listing[api.ServiceEntry]{key: "health/service", decode: decodeInstance, passing: only}
	return serveInstances(e, w, r, p, l, func(all []kv.Instance) []kv.Instance { return all })
}

func decodeInstance(rows *kv.Instance) api.ServiceEntry {
	entry := rows.Entry()
	request.WithMeshFields(&entry.Service)
	if entry.Checks == nil {
		entry.Checks = []api.HealthCheck{}
	}
	return entry
}

func passes(checks []kv.Row) bool {
	return !slices.ContainsFunc(checks, func(check kv.Row) bool { return check.Status() != api.HealthPassing })
}
