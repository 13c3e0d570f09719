// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cataloghttp

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/dnshost"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/prepared"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// queryError maps an error of package prepared to an HTTP status.
func queryError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, prepared.ErrNotFound):
		return request.Error(http.StatusNotFound, err.Error())
	case errors.Is(err, prepared.ErrUnsupported):
		return request.Error(http.StatusNotImplemented, err.Error())
	}
	return request.Failed(err.Error())
}

// Queries serves /v1/query: it lists the prepared queries or creates one.
func (e *Endpoints) Queries(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if r.Method == http.MethodPost {
		return e.createQuery(w, r, p)
	}
	c, err := e.preparedQueries(w, r, p)
	if err != nil {
		return err
	}
	return request.WriteObjects(w, r, p, c.All.AllObjects(kv.Queries, ""), func(o *kv.Object) (api.PreparedQuery, bool) {
		if !c.Lists(kv.Queries, o) {
			return api.PreparedQuery{}, false
		}
		q, _ := prepared.Definition(*o, true)
		return *queryForResponse(c, q), true
	})
}

// Query serves the paths under /v1/query/. It reads, updates or deletes a query by ID, and executes or explains one by
// name or ID.
func (e *Endpoints) Query(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	name, executed := strings.CutSuffix(p.Rest, "/execute")
	explained := false
	if !executed {
		name, explained = strings.CutSuffix(p.Rest, "/explain")
	}
	if p.Rest = name; executed || explained {
		if !request.Methods(http.MethodGet).Allow(w, r) {
			return nil
		}
	}
	switch {
	case name == "":
		return request.BadRequest("Missing query ID")
	case executed:
		return e.executeQuery(w, r, p)
	case explained:
		return e.explainQuery(w, r, p)
	case r.Method == http.MethodPut:
		return e.updateQuery(w, r, p)
	case r.Method == http.MethodDelete:
		return e.deleteQuery(r, p)
	}
	c, err := e.preparedQueries(w, r, p)
	if err != nil {
		return err
	}
	q, ok := prepared.Definition(c.Object(kv.Queries, name))
	if !ok {
		return queryError(prepared.ErrNotFound)
	}
	return request.WriteJSON(w, []*api.PreparedQuery{queryForResponse(c, q)}, p.Pretty)
}

// preparedQueries returns the catalog view that holds the prepared queries.
func (e *Endpoints) preparedQueries(w http.ResponseWriter, r *http.Request, p *request.Params) (acl.ReadableCatalog, error) {
	return e.source.Catalog(w, r, p, kv.Query{Kind: kv.QueryPrepared})
}

// preparedQueriesNow is like preparedQueries but never blocks.
func (e *Endpoints) preparedQueriesNow(w http.ResponseWriter, r *http.Request, p *request.Params) (acl.ReadableCatalog, error) {
	now := *p
	now.Index, now.Wait = "", ""
	return e.preparedQueries(w, r, &now)
}

func (e *Endpoints) explainQuery(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	c, err := e.preparedQueriesNow(w, r, p)
	if err != nil {
		return err
	}
	q, err := prepared.Explain(c, p.Rest)
	if err == nil && prepared.Alias(q) == "" && !c.SeesAllQueries() {
		return c.ID.Denied(aclrules.ACL, "", aclrules.Write)
	}
	if err != nil {
		return queryError(err)
	}
	return request.WriteJSON(w, map[string]*api.PreparedQuery{"Query": queryForResponse(c, q)}, p.Pretty)
}

func (e *Endpoints) executeQuery(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	a := prepared.Request{Name: p.Rest, Near: p.Near, Agent: e.node.OriginNode(r), Address: clientAddress(r), Need: dnshost.NeedOf(r.URL.Query()), Header: http.Header{}}
	var err error
	if p.Limit != "" {
		if a.Limit, err = strconv.Atoi(p.Limit); err != nil {
			return request.BadRequest("Bad limit: %v", err)
		}
	}
	if p.Connect != "" {
		mesh, err := strconv.ParseBool(p.Connect)
		if err != nil {
			return request.BadRequest("Invalid value for ?connect")
		}
		if mesh {
			return request.Unsupported("service mesh queries (?connect)", "omit it")
		}
	}
	for _, name := range []string{"X-Consul-Token", "Authorization"} {
		if v := r.Header.Values(name); len(v) > 0 {
			a.Header[name] = v
		}
	}
	if c := p.Consistency(); c != contract.Default {
		a.Query = request.ConsistencyNames[c][0] + "&"
	}
	a.Query += "partition=" + url.QueryEscape(p.Partition)
	c, err := e.preparedQueriesNow(w, r, p)
	if err != nil {
		return err
	}
	run := prepared.Runner{Datacenter: e.node.Datacenter, Others: e.others, Coordinates: e.node.Coordinates, Holder: e.guard.Holder, Cache: e.cache, Partition: p.Partition}
	result, err := run.Run(r.Context(), c, &a)
	if err != nil {
		return queryError(err)
	}
	return request.WriteResult(w, r, p, result, len(result.Nodes)*prepared.InstanceBytes) // it is shuffled, so no other request can share it
}

func (e *Endpoints) readQuery(w http.ResponseWriter, r *http.Request) (*api.PreparedQuery, error) {
	body, err := request.ReadBody(w, r, prepared.MaxDefinition)
	if err != nil {
		return nil, err
	}
	var q struct {
		api.PreparedQuery
		Service struct { // with the fields that must not be silently ignored
			api.ServiceQuery
			Namespace, Partition, Peer, SamenessGroup string
		}
	}
	if err := cpugate.Decode(r.Context(), len(body), func() error { return request.DecodeStrictly(body, &q) }); err != nil {
		return nil, request.BadRequest("Request decode failed: %v", err)
	}
	for name, v := range map[string]string{"Namespace": q.Service.Namespace, "Partition": q.Service.Partition, "Peer": q.Service.Peer, "SamenessGroup": q.Service.SamenessGroup} {
		if v != "" && v != "default" {
			return nil, request.Unsupported("queries with Service."+name, "omit it")
		}
	}
	q.PreparedQuery.Service = q.Service.ServiceQuery
	return &q.PreparedQuery, nil
}

func (e *Endpoints) createQuery(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	q, err := e.readQuery(w, r)
	if err != nil {
		return err
	}
	if q.ID != "" {
		return request.Failed("ID must be empty when creating a new prepared query")
	}
	q.ID = request.NewID(r.Context())
	if err := e.storeQuery(r, p, q, 0); err != nil {
		return err
	}
	return request.WriteJSON(w, map[string]string{"ID": q.ID}, p.Pretty)
}

// queryForResponse replaces the hash of a query's token: by the secret if the cluster stores it and the caller may write
// ACLs, and otherwise by a placeholder.
func queryForResponse(c acl.ReadableCatalog, q *api.PreparedQuery) *api.PreparedQuery {
	if q.Token == "" {
		return q
	}
	q.Token = acl.HiddenSecret
	if c.ID.May(aclrules.ACL, "", aclrules.Write) {
		stored, _ := c.All.Object(kv.Queries, q.ID)
		q.Token = cmp.Or(acl.ReadableSecret(c.All, &stored), acl.HiddenSecret)
	}
	return q
}

// maxAttempts limits the attempts of an update that conflicts with concurrent updates.
const maxAttempts = 5

// updateQuery replaces a definition. Among concurrent updates, the last one wins.
func (e *Endpoints) updateQuery(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	q, err := e.readQuery(w, r)
	if err != nil {
		return err
	}
	q.ID = p.Rest
	for range maxAttempts {
		was, err := e.storedQuery(r, p)
		if err != nil {
			return err
		}
		next := *q // storeQuery replaces the token by its hash
		if err := e.storeQuery(r, p, &next, was.ModifyIndex); !errors.Is(err, request.ErrChanged) {
			return err
		}
		if relay.Retried(r.Context()) { // only a request's first write is deduplicated, and an earlier attempt may have succeeded with a later write
			relay.SetFinal(r.Context(), false)
			break
		}
	}
	return request.Error(http.StatusConflict, fmt.Sprintf("the query %s is being modified concurrently: try again", p.Rest))
}

// storedQuery returns the stored query whose ID is in the path.
func (e *Endpoints) storedQuery(r *http.Request, p *request.Params) (kv.Object, error) {
	c, err := e.newest(r, p)
	if err != nil {
		return kv.Object{}, err
	}
	o, ok := c.Object(kv.Queries, p.Rest)
	if !ok {
		return o, request.Failed(fmt.Sprintf("Cannot modify non-existent prepared query: '%s'", p.Rest))
	}
	return o, nil
}

// newest returns the catalog with all acknowledged writes, to prepare a write.
func (e *Endpoints) newest(r *http.Request, p *request.Params) (kv.Catalog, error) {
	c, _, err := e.guard.Catalog(r.Context(), p.Partition, contract.Default)
	return c.All, err // unfiltered, because the write itself is authorized later
}

func (e *Endpoints) deleteQuery(r *http.Request, p *request.Params) error {
	// On a retry, the query may be missing because the first attempt deleted it.
	if _, err := e.storedQuery(r, p); err != nil && !relay.Retried(r.Context()) {
		return err
	}
	cmd, err := kv.ChangeObjects(kv.Queries.Delete(p.Rest))
	if err == nil {
		_, err = e.guard.Apply(r.Context(), p.Partition, cmd)
	}
	return err
}

// storeQuery writes a definition if the stored query's ModifyIndex still equals the parameter was, which is 0 for a new
// query.
func (e *Endpoints) storeQuery(r *http.Request, p *request.Params, q *api.PreparedQuery, was uint64) error {
	if err := prepared.Check(q); err != nil {
		return queryError(err)
	}
	c, err := e.newest(r, p)
	if err != nil {
		return err
	}
	secret := acl.NewSecret(c, q.Token) // only the default partition has the setting
	if q.Token != "" {
		q.Token = acl.HashSecret(q.Token)
	}
	if _, taken := c.Object(kv.Queries, q.Name); taken { // the name would never match, because IDs are looked up first
		return request.Failed(fmt.Sprintf("name '%s' aliases an existing query ID", q.Name))
	}
	q.CreateIndex, q.ModifyIndex = 0, 0
	text, err := acl.Encode(q, secret)
	if err != nil {
		return err
	}
	cmd, err := kv.ChangeObjects(kv.Queries.SetIf(&kv.Object{Name: q.ID, Alias: prepared.Alias(q), Session: q.Session, JSON: text}, was))
	if err != nil {
		return err
	}
	res, err := e.guard.Apply(r.Context(), p.Partition, cmd)
	if err != nil {
		return err
	}
	switch err = res.Refused(); {
	case err == nil:
		return nil
	case errors.Is(err, kv.ErrAliasTaken) && q.Name == "":
		return request.Failed("a query template with an empty name already exists")
	case errors.Is(err, kv.ErrAliasTaken):
		return request.Failed(fmt.Sprintf("name '%s' aliases an existing query name", q.Name))
	case errors.Is(err, kv.ErrUnknownSession):
		return request.Failed(fmt.Sprintf("invalid session %q", q.Session))
	case was != 0:
		return request.ErrChanged
	}
	return err
}
