// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package readonly

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// engineTimeout limits one request to the engine. Observers cannot send blocking queries.
const engineTimeout = time.Minute

// A filter decodes a successful response of the engine, and returns the part that observers may see.
type filter func(body []byte) (any, error)

// as returns a filter that keeps only the fields of T, after redact has changed them. redact may be nil.
func as[T any](redact func(*T)) filter {
	return func(body []byte) (any, error) {
		var v T
		if err := json.Unmarshal(body, &v); err != nil {
			return nil, fmt.Errorf("the engine's response is not a valid %T", v) // err may quote the response
		}
		if redact != nil {
			redact(&v)
		}
		return v, nil
	}
}

// engineRoutes are the reads of the engine that observers may make.
var engineRoutes = []struct {
	path *lazyregexp.Regexp
	keep filter
}{
	{lazyregexp.New(`^/_status/stores$`), as(func(s *api.NodeStores) { s.Config, s.Problems = nil, health.Public(s.Problems) })},
	{lazyregexp.New(`^/v1/operator/settings$`), as[api.Settings](nil)},
	{lazyregexp.New(`^/v1/operator/level$`), as[api.Level](nil)},
	{lazyregexp.New(`^/v1/operator/setup$`), as[api.Setup](nil)},
	{lazyregexp.New(`^/v1/acl/policy/([\w-]+|name/[\w-]+(/[\w-]*)?)$`), as[api.ACLPolicy](nil)},
	{lazyregexp.New(`^/v1/acl/role/(name/)?[\w-]+$`), as[api.ACLRole](nil)},
	{lazyregexp.New(`^/v1/acl/binding-rule/[\w-]+$`), as[api.ACLBindingRule](nil)},
	{lazyregexp.New(`^/v1/acl/token/[[:xdigit:]-]{36}$`), as(func(t *api.ACLToken) { t.SecretID, t.Hash = "", "" })},
	{lazyregexp.New(`^/v1/acl/auth-method/[\w-]+$`), as(func(m *api.ACLAuthMethod) {
		if m.Type != api.AuthMethodJWT { // only that type is configured with public values alone
			m.Config = nil
		}
	})},
	{lazyregexp.New(`(?s)^/v1/kv/.+$`), as(func(pairs *[]api.KVPair) {
		for i, p := range *pairs {
			(*pairs)[i] = api.KVPair{Key: p.Key, Flags: p.Flags, CreateIndex: p.CreateIndex, ModifyIndex: p.ModifyIndex}
		}
	})},
}

// engineParameters are the query parameters that observers may send. Others list keys, return raw values or block.
// The client adds "literal" for a key such as a//b.
var engineParameters = []string{"consistent", "literal", "partition"}

// filterFor returns the filter of a request, or nil if observers may not make it.
func filterFor(path string, query url.Values) filter {
	for name := range query {
		if !slices.Contains(engineParameters, name) {
			return nil
		}
	}
	for _, route := range engineRoutes {
		if route.path.MatchString(path) {
			return route.keep
		}
	}
	return nil
}

// serveEngine repeats an allowed request with the engine's own token. No header or body of the observer is forwarded.
func (h *handler) serveEngine(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	keep := filterFor(r.URL.Path, query)
	if keep == nil {
		refuse(w, r)
		return
	}
	status, header, body, err := h.get(r.Context(), r.URL.Path, query)
	if err != nil {
		w.Header().Set(api.NotReadyHeader, "true") // the client tries the next node
		http.Error(w, "the engine does not respond: "+err.Error(), http.StatusServiceUnavailable)
		return
	}
	if status == http.StatusOK {
		v, err := keep(body)
		respond(w, v, err)
		return
	}
	if status < http.StatusBadRequest {
		respond(w, nil, fmt.Errorf("the engine responded with status %d", status))
		return
	}
	for _, name := range []string{api.NotReadyHeader, api.SetupHeader} {
		if value := header.Get(name); value != "" {
			w.Header().Set(name, value)
		}
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Content-Length", strconv.Itoa(len(body))) // clients recognize a missing key by its empty 404
	w.WriteHeader(status)
	_, _ = w.Write(body) // fails only if the client has disconnected
}

func (h *handler) get(ctx context.Context, path string, query url.Values) (status int, header http.Header, body []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, engineTimeout)
	defer cancel()
	address, token, err := h.node.Engine(ctx)
	if err != nil {
		return 0, nil, nil, err
	}
	target := url.URL{Scheme: "http", Host: address, Path: path, RawQuery: query.Encode()}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target.String(), nil)
	if err != nil {
		return 0, nil, nil, err
	}
	req.Header.Set("X-Consul-Token", token)
	req.Header.Set(api.HideSecretsHeader, "true")
	resp, err := h.engine.Do(req)
	if err != nil {
		return 0, nil, nil, err
	}
	defer func() { _ = resp.Body.Close() }() // fully read or abandoned
	body, err = io.ReadAll(io.LimitReader(resp.Body, agentapi.MaxBody))
	return resp.StatusCode, resp.Header, body, err
}
