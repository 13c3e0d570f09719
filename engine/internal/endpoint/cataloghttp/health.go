// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cataloghttp

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

func (e *Endpoints) HealthNode(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if p.Rest == "" {
		return request.BadRequest("Missing node name")
	}
	c, err := e.source.Catalog(w, r, p, nodeQuery(p.Rest).And(kv.QueryNodeChecks))
	if err != nil {
		return err
	}
	return request.WriteList(w, r, p, func(l *request.List[api.HealthCheck]) error {
		n, ok := c.Node(p.Rest)
		if !ok {
			return nil
		}
		if err := visitNode(c, n.Node, l.Visit); err != nil {
			return err
		}
		return l.AddAll(c.ChecksOf(n.Node))
	})
}

// HealthChecks responds with the checks of a service, excluding node checks.
func (e *Endpoints) HealthChecks(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	byID := p.Near == "" // ?near sorts instances, and keeps the checks of each together
	l := &listing[api.HealthCheck]{key: memo.Key("health/checks", strconv.FormatBool(byID)), decode: decodeCheck}
	l.split = func(one kv.Instance) (checks []kv.Instance) {
		for i, check := range one.Checks {
			if checkField(check, "ServiceID") == "" {
				continue
			}
			key := fmt.Sprintf("%s\x00%08x", one.Key, i)
			if byID { // names can be equal in lower case, because the catalog folds only ASCII letters
				key = strings.ToLower(one.Node.Name()+"\x00"+checkField(check, "CheckID")) + "\x00" + key
			}
			checks = append(checks, kv.Instance{Key: key, Node: one.Node, Service: one.Service, Checks: one.Checks[i : i+1]})
		}
		return checks
	}
	return serveInstances(e, w, r, p, l)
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
	q := kv.Query{Kind: kv.QueryChecks}.And(kv.QueryNodes, kv.QueryServices)
	c, err := e.source.Catalog(w, r, p, q)
	if err != nil {
		return err
	}
	ctx, version := r.Context(), c.All.Index(q)
	l := listing[api.HealthCheck]{
		key: memo.Key("health/state", p.Rest), version: version, decode: decodeCheck,
		catalog: c.All, selection: kv.Selection{Kind: kv.QueryChecks, Status: p.Rest, NodeMeta: p.NodeMeta},
	}
	l.sight, err = e.narrow(ctx, p, c, lists.SightOf(c.ID), scope{kind: kv.QueryChecks, version: version})
	if err == nil && len(p.NodeMeta) > 0 { // the request is also about the nodes
		_, err = e.narrow(ctx, p, c, lists.NodeSightOf(c.ID), nodeScope(c.All))
	}
	if err != nil {
		return err
	}
	return l.serve(e, w, r, p, c)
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
	return serveInstances(e, w, r, p, l)
}

func decodeInstance(rows *kv.Instance) api.ServiceEntry {
	entry := rows.Entry()
	request.WithMeshFields(&entry.Service)
	if len(entry.Service.Meta) == 0 {
		entry.Service.Meta = nil
	}
	if entry.Checks == nil {
		entry.Checks = []api.HealthCheck{}
	}
	return entry
}

func passes(checks []kv.Row) bool {
	return !slices.ContainsFunc(checks, func(check kv.Row) bool { return check.Status() != api.HealthPassing })
}
