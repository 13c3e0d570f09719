// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package emulator

import (
	"encoding/base64"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// listed is a resource with the scope in which a list shows it.
type listed[T resource] struct {
	scope string
	row   T
}

// page filters, sorts and paginates rows as the request specifies. It returns one page and the token for the next.
func page[T resource](r *request, rows []listed[T]) ([]listed[T], string, error) {
	keep, err := parseFilter(r.query.Get("filter"))
	if err != nil {
		return nil, "", invalid("filter", r.query.Get("filter"), "Invalid list filter expression: %v.", err)
	}
	var kept []listed[T]
	for _, l := range rows {
		ok, err := keep.matchesMessage(l.row)
		if err != nil {
			return nil, "", invalid("filter", r.query.Get("filter"), "Invalid list filter expression: %v.", err)
		}
		if ok {
			kept = append(kept, l)
		}
	}
	switch order := r.query.Get("orderBy"); order {
	case "", "name":
	case "creationTimestamp desc":
		slices.SortStableFunc(kept, func(a, b listed[T]) int {
			return strings.Compare(b.row.GetCreationTimestamp(), a.row.GetCreationTimestamp())
		})
	default:
		return nil, "", invalid("orderBy", order, "Only sorting by name or creationTimestamp desc is supported.")
	}
	size := 500
	if text := r.query.Get("maxResults"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n > 500 {
			return nil, "", invalid("maxResults", text, "Must be between 0 and 500.")
		}
		if n > 0 {
			size = n
		}
	}
	from := 0
	if token := r.query.Get("pageToken"); token != "" {
		text, err := base64.RawURLEncoding.DecodeString(token)
		if err == nil {
			from, err = strconv.Atoi(string(text))
		}
		if err != nil || from < 0 || from > len(kept) {
			return nil, "", invalid("pageToken", token, "The page token is not valid.")
		}
	}
	next := ""
	if from+size < len(kept) {
		next = base64.RawURLEncoding.EncodeToString([]byte(strconv.Itoa(from + size)))
		kept = kept[:from+size]
	}
	return kept[from:], next, nil
}

// list responds to a list request. It fills in items, id, selfLink and nextPageToken of the response message, into.
func list[T resource](r *request, into proto.Message, rows []T) (answer, error) {
	var all []listed[T]
	for _, row := range rows {
		all = append(all, listed[T]{r.scope(), row})
	}
	shown, next, err := page(r, all)
	if err != nil {
		return nil, err
	}
	m := into.ProtoReflect()
	if items := m.Descriptor().Fields().ByName("items"); len(shown) > 0 {
		l := m.Mutable(items).List()
		for _, one := range shown {
			l.Append(protoreflect.ValueOfMessage(one.row.ProtoReflect()))
		}
	}
	describe(m, r, next)
	return into, nil
}

// Unlist sets the resources that aggregated lists silently omit, such as disks/orders-a-data-1. This simulates Google's
// eventually consistent lists. A request by name still finds the resource.
func (s *Server) Unlist(resources ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.unlisted = map[string]bool{}
	for _, r := range resources {
		s.mu.unlisted[r] = true
	}
}

const (
	partialParameter = "returnPartialSuccess"
	// alwaysPartialSince is the first dated version of the API that lacks partialParameter.
	alwaysPartialSince = "2026-09-01"
)

// acceptsPartialList reports whether an aggregated list may omit the zones that are unavailable.
func (r *request) acceptsPartialList() bool {
	return r.version >= alwaysPartialSince || r.query.Get(partialParameter) == "true"
}

// documentedQuery returns the parameters that the discovery document must allow. The document describes a dated version
// of the API, but clients of earlier versions may still send partialParameter with a list request.
func (r *request) documentedQuery() url.Values {
	query := maps.Clone(r.query)
	isList := r.method.Verb() == "list" || r.method.Verb() == "aggregatedList"
	values := query[partialParameter]
	isBoolean := len(values) == 1 && (values[0] == "true" || values[0] == "false")
	if isList && isBoolean && r.version < alwaysPartialSince {
		query.Del(partialParameter)
	}
	return query
}

// aggregated responds to an aggregated list request with the resources by scope, and a warning for each empty scope. An
// unavailable zone fails the whole request, unless it accepts a partial list.
func aggregated[T resource](s *Server, r *request, into proto.Message, t table[T]) (answer, error) {
	var all []listed[T]
	scopes := slices.Concat(zoneScopes(s), regionScopes(s))
	if t.collection == s.mu.templates.collection {
		scopes = append(regionScopes(s), "global")
	}
	out := map[string]bool{} // unavailable scopes
	for _, key := range scopes {
		if out[key] = s.mu.out[strings.TrimPrefix(key, "zones/")] && t.zonal; out[key] {
			if !r.acceptsPartialList() {
				return nil, BackendError(http.StatusServiceUnavailable)
			}
			continue
		}
		for _, row := range t.in(key) {
			if !s.mu.unlisted[t.collection+"/"+row.GetName()] {
				all = append(all, listed[T]{key, row})
			}
		}
	}
	shown, next, err := page(r, all)
	if err != nil {
		return nil, err
	}
	m := into.ProtoReflect()
	items := m.Mutable(m.Descriptor().Fields().ByName("items")).Map()
	for _, scope := range scopes {
		scoped := items.NewValue()
		field := scoped.Message().Descriptor().Fields().ByJSONName(t.collection)
		n := 0
		for _, one := range shown {
			if one.scope == scope {
				scoped.Message().Mutable(field).List().Append(protoreflect.ValueOfMessage(one.row.ProtoReflect()))
				n++
			}
		}
		if n == 0 {
			warning := &computepb.Warning{
				Code: new("NO_RESULTS_ON_PAGE"), Message: new("There are no results for scope '" + scope + "' on this page."),
				Data: []*computepb.Data{{Key: new("scope"), Value: new(scope)}},
			}
			if out[scope] {
				warning.Code, warning.Message = new("UNREACHABLE"), new("Scope '"+scope+"' cannot be reached.")
				unreachables := m.Mutable(m.Descriptor().Fields().ByName("unreachables")).List()
				unreachables.Append(protoreflect.ValueOfString(scope))
			}
			scoped.Message().Set(scoped.Message().Descriptor().Fields().ByName("warning"), protoreflect.ValueOfMessage(warning.ProtoReflect()))
		}
		items.Set(protoreflect.ValueOfString(scope).MapKey(), scoped)
	}
	describe(m, r, next)
	return into, nil
}

// describe fills in the fields that all list types share.
func describe(m protoreflect.Message, r *request, next string) {
	set := func(name protoreflect.Name, value string) {
		if field := m.Descriptor().Fields().ByName(name); field != nil && value != "" {
			m.Set(field, protoreflect.ValueOfString(value))
		}
	}
	set("id", r.path)
	set("self_link", apiRoot+r.path)
	set("next_page_token", next)
}

func zoneScopes(s *Server) []string {
	var scopes []string
	for _, z := range slices.Sorted(slices.Values(s.config.Zones)) {
		scopes = append(scopes, "zones/"+z)
	}
	return scopes
}

func regionScopes(s *Server) []string {
	var scopes []string
	for _, region := range slices.Sorted(slices.Values(s.regions())) {
		scopes = append(scopes, "regions/"+region)
	}
	return scopes
}
