// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/trait"
)

// params holds the query parameters of all routes. As in Consul, unknown parameters are ignored, and the first value of
// a repeated parameter wins.
type params struct {
	raw, keys, recurse, pretty  bool
	stale, consistent, cached   bool
	locked                      bool // only keys that a session holds
	maxStale                    time.Duration
	cas, flags                  string
	hasCAS, hasFlags            bool
	hasAcquire, hasRelease      bool
	session                     string    // of ?acquire or ?release
	rest                        string    // the path after the route's prefix
	traits                      trait.Set // of the route
	separator, partition, dc    string
	named                       bool // whether ?partition was given
	otherCluster, onlyEmpty     bool
	keepACLs                    bool
	id, address                 string
	index, wait, ns, peer, form string
	filter                      filterParam
	nodeMeta, tags              []string // all values, since these may be repeated
	passing, logLevel           string
	hasPassing, wan, logJSON    bool
	prune                       bool
	name, node, service         string
	enable, reason, note, hash  string // of the agent's services and checks
	replaceChecks               bool
	near, limit, connect        string
}

// params parses the query of a request that this datacenter serves. A ?dc that names another datacenter is an error.
func (h *handler) params(query string) (params, error) {
	p, err := parseParams(query)
	if err == nil && p.dc != "" && !strings.EqualFold(p.dc, h.datacenter) {
		err = errNoDatacenter
	}
	return p, err
}

var errNoDatacenter = &statusError{http.StatusInternalServerError, "No path to datacenter"}

// parseParams parses a query string. It avoids allocating a map, because writes with parameters such as ?flags=1 arrive
// 20,000 times a second.
func parseParams(query string) (params, error) {
	p := params{}
	for query != "" {
		var pair string
		pair, query, _ = strings.Cut(query, "&")
		if pair == "" {
			continue
		}
		name, value, _ := strings.Cut(pair, "=")
		if strings.ContainsAny(pair, "%+;") {
			var err error
			if name, err = unescape(name); err != nil {
				return p, err
			}
			if value, err = unescape(value); err != nil {
				return p, err
			}
		}
		if err := p.set(name, value); err != nil {
			return p, err
		}
	}
	return p, p.check()
}

func unescape(s string) (string, error) {
	if strings.Contains(s, ";") {
		return "", badRequest("the query cannot be parsed: encode a semicolon as %%3B")
	}
	out, err := url.QueryUnescape(s)
	if err != nil {
		return "", badRequest("the query cannot be parsed: %v", err)
	}
	return out, nil
}

func (p *params) set(name, value string) error {
	first := func(dst *string) {
		if *dst == "" {
			*dst = value
		}
	}
	switch name {
	case "raw":
		p.raw = true
	case "keys":
		p.keys = true
	case "locked":
		p.locked = true
	case "recurse":
		p.recurse = true
	case "pretty":
		p.pretty = true
	case "stale":
		p.stale = true
	case "consistent":
		p.consistent = true
	case "cached":
		p.cached = true
	case "leader": // Consul's name for the default mode
	case "max_stale":
		d, err := time.ParseDuration(value)
		if value != "" && err != nil {
			return badRequest("Invalid max_stale value %q", value)
		}
		p.maxStale = d
		p.stale = p.stale || d > 0
	case "cas":
		if !p.hasCAS {
			p.cas, p.hasCAS = value, true
		}
	case "flags":
		if !p.hasFlags {
			p.flags, p.hasFlags = value, true
		}
	case "acquire":
		p.hasAcquire = true
		first(&p.session)
	case "release":
		p.hasRelease = true
		first(&p.session)
	case "separator", "seperator": //nolint:misspell // Consul still accepts the misspelling
		first(&p.separator)
	case "partition":
		first(&p.partition)
		p.named = p.partition != ""
	case "other-cluster":
		p.otherCluster = true
	case "keep-acls":
		p.keepACLs = true
	case "only-empty":
		p.onlyEmpty = true
	case "id":
		first(&p.id)
	case "address":
		first(&p.address)
	case "filter":
		first(&p.filter.text)
	case "node-meta":
		p.nodeMeta = append(p.nodeMeta, value)
	case "tag":
		if value != "" {
			p.tags = append(p.tags, value)
		}
	case "enable":
		first(&p.enable)
	case "reason":
		first(&p.reason)
	case "note":
		first(&p.note)
	case "hash":
		first(&p.hash)
	case "replace-existing-checks":
		p.replaceChecks = value != "false"
	case "near":
		first(&p.near)
	case "limit":
		first(&p.limit)
	case "connect":
		first(&p.connect)
	case "passing":
		p.hasPassing = true
		first(&p.passing)
	case "prune":
		p.prune = true
	case "name":
		first(&p.name)
	case "node":
		first(&p.node)
	case "service":
		first(&p.service)
	case "wan":
		p.wan = true
	case "loglevel":
		first(&p.logLevel)
	case "logjson":
		p.logJSON = true
	case "format":
		first(&p.form)
	case "index":
		first(&p.index)
	case "wait":
		first(&p.wait)
	case "dc":
		first(&p.dc)
	case "ns":
		first(&p.ns)
	case "peer":
		first(&p.peer)
	}
	return nil
}

// check rejects conflicting parameters and those that would be unsafe to ignore.
func (p *params) check() error {
	if p.stale && p.consistent {
		return badRequest("Cannot specify ?stale with ?consistent, conflicting semantics.")
	}
	if p.cached && p.consistent {
		return badRequest("Cannot specify ?cached with ?consistent, conflicting semantics.")
	}
	if p.ns != "" || p.peer != "" {
		return unsupported("namespaces and peers (?ns, ?peer)", "use ?partition")
	}
	if p.partition == "" {
		p.partition = "default"
	}
	return nil
}

func unsupported(what, instead string) error {
	return &statusError{http.StatusNotImplemented, what + " are not supported by Holdfast: " + instead}
}

// consistency returns the requested consistency mode.
func (p *params) consistency() Consistency {
	switch {
	case p.consistent:
		return Consistent
	case p.stale:
		return Stale
	}
	return Default
}
