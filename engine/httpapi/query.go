// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/prepared"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// queryError maps an error of package prepared to an HTTP status.
func queryError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, prepared.ErrNotFound):
		return &statusError{http.StatusNotFound, err.Error()}
	case errors.Is(err, prepared.ErrUnsupported):
		return &statusError{http.StatusNotImplemented, err.Error()}
	}
	return failed(err.Error())
}

// queries serves /v1/query: it lists the prepared queries or creates one.
func (h *handler) queries(w http.ResponseWriter, r *http.Request, p *params) error {
	if r.Method == http.MethodPost {
		return h.createQuery(w, r, p)
	}
	c, err := h.preparedQueries(w, r, p)
	if err != nil {
		return err
	}
	all := []api.PreparedQuery{}
	for _, o := range c.Objects(kv.Queries, "") {
		q, _ := prepared.Definition(o, true)
		all = append(all, *withoutToken(q))
	}
	return writeFiltered(w, p, all)
}

// query serves the paths under /v1/query/. It reads, updates or deletes a query by ID, and executes or explains one by
// name or ID.
func (h *handler) query(w http.ResponseWriter, r *http.Request, p *params) error {
	name, executed := strings.CutSuffix(p.rest, "/execute")
	explained := false
	if !executed {
		name, explained = strings.CutSuffix(p.rest, "/explain")
	}
	if p.rest = name; executed || explained {
		if !methods(http.MethodGet).allow(w, r) {
			return nil
		}
	}
	switch {
	case name == "":
		return badRequest("Missing query ID")
	case executed:
		return h.executeQuery(w, r, p)
	case explained:
		return h.explainQuery(w, r, p)
	case r.Method == http.MethodPut:
		return h.updateQuery(w, r, p)
	case r.Method == http.MethodDelete:
		return h.deleteQuery(r, p)
	}
	c, err := h.preparedQueries(w, r, p)
	if err != nil {
		return err
	}
	q, ok := prepared.Definition(c.Object(kv.Queries, name))
	if !ok {
		return queryError(prepared.ErrNotFound)
	}
	return writeJSON(w, []*api.PreparedQuery{withoutToken(q)}, p.pretty)
}

// preparedQueries returns the catalog view that holds the prepared queries. It fails if the partition's level does not
// support them yet.
func (h *handler) preparedQueries(w http.ResponseWriter, r *http.Request, p *params) (acl.View, error) {
	if err := h.allowsQueries(r, p); err != nil {
		return acl.View{}, err
	}
	return h.catalog(w, r, p, kv.Query{Kind: kv.QueryPrepared})
}

// allowsQueries returns an error if the partition's level does not support prepared queries. It checks the local state
// first.
func (h *handler) allowsQueries(r *http.Request, p *params) error {
	_, _, err := h.data.Read(r.Context(), p.partition, kv.Query{Kind: kv.QueryPrepared}, Stale)
	if c := p.consistency(); c != Stale && (errors.Is(err, ErrRefused) || errors.Is(err, ErrNotReady)) { // the node may lag
		_, _, err = h.data.Read(r.Context(), p.partition, kv.Query{Kind: kv.QueryPrepared}, c)
	}
	return err
}

// preparedQueriesNow is like preparedQueries but never blocks.
func (h *handler) preparedQueriesNow(w http.ResponseWriter, r *http.Request, p *params) (acl.View, error) {
	now := *p
	now.index, now.wait = "", ""
	return h.preparedQueries(w, r, &now)
}

func (h *handler) explainQuery(w http.ResponseWriter, r *http.Request, p *params) error {
	c, err := h.preparedQueriesNow(w, r, p)
	if err != nil {
		return err
	}
	q, err := prepared.Explain(c, p.rest)
	if err == nil && prepared.Alias(q) == "" && c.ID.Mode().Exact && !c.ListsUnnamedQueries() {
		return c.ID.Denied(acl.ACL, "", acl.Write)
	}
	if err != nil {
		return queryError(err)
	}
	return writeJSON(w, map[string]*api.PreparedQuery{"Query": withoutToken(q)}, p.pretty)
}

func (h *handler) executeQuery(w http.ResponseWriter, r *http.Request, p *params) error {
	a := prepared.Request{Name: p.rest, Near: p.near, Agent: h.originNode(r), Address: h.clientAddress(r), Header: http.Header{}}
	var err error
	if p.limit != "" {
		if a.Limit, err = strconv.Atoi(p.limit); err != nil {
			return badRequest("Bad limit: %v", err)
		}
	}
	if p.connect != "" {
		mesh, err := strconv.ParseBool(p.connect)
		if err != nil {
			return badRequest("Invalid value for ?connect")
		}
		if mesh {
			return unsupported("service mesh queries (?connect)", "omit it")
		}
	}
	for _, name := range []string{"X-Consul-Token", "Authorization"} {
		if v := r.Header.Values(name); len(v) > 0 {
			a.Header[name] = v
		}
	}
	if c := p.consistency(); c != Default {
		a.Query = effective[c][0] + "&"
	}
	a.Query += "partition=" + url.QueryEscape(p.partition)
	c, err := h.preparedQueriesNow(w, r, p)
	if err != nil {
		return err
	}
	run := prepared.Runner{Datacenter: h.datacenter, Others: h.others, Coordinates: h.knownCoordinates, Holder: h.holder}
	result, err := run.Run(r.Context(), c, &a)
	if err != nil {
		return queryError(err)
	}
	return writeJSON(w, result, p.pretty)
}

func (h *handler) readQuery(w http.ResponseWriter, r *http.Request) (*api.PreparedQuery, error) {
	body, err := readBody(w, r, prepared.MaxDefinition)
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
	if err := h.decodeCompatibly(body, &q); err != nil {
		return nil, badRequest("Request decode failed: %v", err)
	}
	for name, v := range map[string]string{"Namespace": q.Service.Namespace, "Partition": q.Service.Partition, "Peer": q.Service.Peer, "SamenessGroup": q.Service.SamenessGroup} {
		if v != "" && v != "default" {
			return nil, unsupported("queries with Service."+name, "omit it")
		}
	}
	q.PreparedQuery.Service = q.Service.ServiceQuery
	return &q.PreparedQuery, nil
}

func (h *handler) createQuery(w http.ResponseWriter, r *http.Request, p *params) error {
	q, err := h.readQuery(w, r)
	if err != nil {
		return err
	}
	if q.ID != "" {
		return failed("ID must be empty when creating a new prepared query")
	}
	q.ID = newID(r.Context())
	if err := h.storeQuery(r, p, q, 0); err != nil {
		return err
	}
	return writeJSON(w, map[string]string{"ID": q.ID}, p.pretty)
}

// withoutToken hides the query's token for a response. The cluster stores only its hash.
func withoutToken(q *api.PreparedQuery) *api.PreparedQuery {
	if q.Token != "" {
		q.Token = hiddenSecret
	}
	return q
}

// holder returns the identity of the token with the given hash. A query that was created with a token runs with that
// token's permissions.
func (h *handler) holder(ctx context.Context, hash string) (*acl.Identity, error) {
	if on, _ := h.access.On(); !on {
		return nil, nil //nolint:nilnil // a nil identity has all permissions
	}
	return h.access.Holder(ctx, hash)
}

// maxAttempts limits the attempts of an update that conflicts with concurrent updates.
const maxAttempts = 5

// updateQuery replaces a definition. Among concurrent updates, the last one wins.
func (h *handler) updateQuery(w http.ResponseWriter, r *http.Request, p *params) error {
	q, err := h.readQuery(w, r)
	if err != nil {
		return err
	}
	q.ID = p.rest
	for range maxAttempts {
		was, err := h.storedQuery(r, p)
		if err != nil {
			return err
		}
		next := *q // storeQuery replaces the token by its hash
		if err := h.storeQuery(r, p, &next, was.ModifyIndex); !errors.Is(err, errChanged) {
			return err
		}
		if relay.Retried(r.Context()) { // only the first write is deduplicated, and an earlier attempt may have made a second
			relay.SetFinal(r.Context(), false)
			break
		}
	}
	return &statusError{http.StatusConflict, fmt.Sprintf("the query %s is being modified concurrently: try again", p.rest)}
}

// storedQuery returns the stored query whose ID is in the path.
func (h *handler) storedQuery(r *http.Request, p *params) (kv.Object, error) {
	c, err := h.newest(r, p)
	if err != nil {
		return kv.Object{}, err
	}
	o, ok := c.Object(kv.Queries, p.rest)
	if !ok {
		return o, failed(fmt.Sprintf("Cannot modify non-existent prepared query: '%s'", p.rest))
	}
	return o, nil
}

// newest returns the catalog with all acknowledged writes, to prepare a write.
func (h *handler) newest(r *http.Request, p *params) (kv.Catalog, error) {
	if err := h.allowsQueries(r, p); err != nil {
		return kv.Catalog{}, err
	}
	c, _, err := h.data.Catalog(r.Context(), p.partition, Default)
	return c.All, err // unfiltered, because the write itself is authorized later
}

func (h *handler) deleteQuery(r *http.Request, p *params) error {
	// On a retry, the query may be missing because the first attempt deleted it.
	if _, err := h.storedQuery(r, p); err != nil && !relay.Retried(r.Context()) {
		return err
	}
	cmd, err := kv.ChangeObjects(kv.Queries.Delete(p.rest))
	if err == nil {
		_, err = h.data.Apply(r.Context(), p.partition, cmd)
	}
	return err
}

// storeQuery writes a definition if the stored one still has ModifyIndex was. For a new query, was is 0.
func (h *handler) storeQuery(r *http.Request, p *params, q *api.PreparedQuery, was uint64) error {
	if err := prepared.Check(q); err != nil {
		return queryError(err)
	}
	c, err := h.newest(r, p)
	if err != nil {
		return err
	}
	switch was, _ := prepared.Definition(c.Object(kv.Queries, q.ID)); {
	case q.Token == hiddenSecret && was != nil: // the client sent back the placeholder
		q.Token = was.Token
	case q.Token != "":
		q.Token = acl.HashSecret(q.Token)
	}
	if _, taken := c.Object(kv.Queries, q.Name); taken { // the name would never match, because IDs are looked up first
		return failed(fmt.Sprintf("name '%s' aliases an existing query ID", q.Name))
	}
	q.CreateIndex, q.ModifyIndex = 0, 0
	text, err := json.Marshal(q)
	if err != nil {
		return err
	}
	cmd, err := kv.ChangeObjects(kv.Queries.SetIf(&kv.Object{Name: q.ID, Alias: prepared.Alias(q), Session: q.Session, JSON: text}, was))
	if err != nil {
		return err
	}
	res, err := h.data.Apply(r.Context(), p.partition, cmd)
	if err != nil {
		return err
	}
	switch err = res.Refused(); {
	case err == nil:
		return nil
	case errors.Is(err, kv.ErrAliasTaken) && q.Name == "":
		return failed("a query template with an empty name already exists")
	case errors.Is(err, kv.ErrAliasTaken):
		return failed(fmt.Sprintf("name '%s' aliases an existing query name", q.Name))
	case errors.Is(err, kv.ErrUnknownSession):
		return failed(fmt.Sprintf("invalid session %q", q.Session))
	case was != 0:
		return errChanged
	}
	return err
}
