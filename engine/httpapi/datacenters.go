// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/trait"
)

// An Elsewhere forwards requests to the HTTP API of a cluster in another datacenter.
type Elsewhere interface {
	http.Handler
	http.RoundTripper
}

// remoteDatacenter returns the remote datacenter that ?dc selects, or nil if this node serves the request.
func (h *handler) remoteDatacenter(query string) Elsewhere {
	if len(h.datacenters) == 0 || !strings.Contains(query, "dc=") {
		return nil
	}
	p, err := parseParams(query)
	if err != nil {
		return nil // the local handler reports the error
	}
	return h.datacenters[strings.ToLower(p.dc)]
}

// relayed reports whether a client node forwards a request to a server. Events are handled locally unless they target
// another datacenter, which only servers can reach.
func (h *handler) relayed(r *http.Request) bool {
	traits := Traits(r.URL.Path)
	if traits.Has(trait.PerDatacenter) {
		if _, err := h.params(r.URL.RawQuery); errors.Is(err, errNoDatacenter) {
			return true
		}
	}
	if h.clientNode && traits.Has(trait.Local) {
		return false
	}
	return r.URL.Path == clusterStatusPath || !slices.ContainsFunc(h.localPrefixes, func(prefix string) bool { return strings.HasPrefix(r.URL.Path, prefix) })
}

const (
	// remoteMembersTimeout is the timeout for listing the members of another datacenter.
	remoteMembersTimeout = 2 * time.Second
	maxMembers           = 16 << 20
)

// allServers returns the servers of all datacenters, with the datacenter appended to each name. It omits datacenters
// that do not respond.
func (h *handler) allServers(ctx context.Context, here []agentMember) []agentMember {
	ctx, cancel := context.WithTimeout(ctx, remoteMembersTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := named(here, h.datacenter)
	for name, there := range h.datacenters {
		wg.Go(func() {
			members, err := membersOf(ctx, there)
			if err != nil {
				h.log.Debug("cannot list the members of another datacenter", "datacenter", name, "error", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all = append(all, named(members, name)...)
		})
	}
	wg.Wait()
	slices.SortFunc(all, func(a, b agentMember) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func named(members []agentMember, datacenter string) (all []agentMember) {
	for _, m := range members {
		if m.Tags["role"] == "consul" {
			m.Name += "." + datacenter
			all = append(all, m)
		}
	}
	return all
}

func membersOf(ctx context.Context, there Elsewhere) (members []agentMember, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://cluster/v1/agent/members", http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := there.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }() // read-only
	return members, json.NewDecoder(io.LimitReader(resp.Body, maxMembers)).Decode(&members)
}

// catalogDatacenters lists the local datacenter first, and the others by name rather than by distance.
func (h *handler) catalogDatacenters(w http.ResponseWriter, _ *http.Request, p *params) error {
	return writeJSON(w, append([]string{h.datacenter}, slices.Sorted(maps.Keys(h.datacenters))...), p.pretty)
}
