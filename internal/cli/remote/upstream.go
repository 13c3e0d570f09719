// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package remote

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// upstream sends the browser's requests to one node, and to the next once that has failed. It repeats no request; the console
// does that.
type upstream struct {
	cfg       api.Config
	nodes     []*url.URL
	transport *http.Transport
	current   atomic.Uint32
}

func newUpstream(cfg api.Config) (*upstream, error) {
	u := &upstream{cfg: cfg, transport: &http.Transport{DialContext: cfg.DialContext, TLSClientConfig: cfg.TLS}}
	if cfg.DialContext == nil {
		u.transport.Proxy = http.ProxyFromEnvironment
	}
	for _, address := range cfg.Addresses {
		if !strings.Contains(address, "://") {
			address = "http://" + address
		}
		node, err := url.Parse(address)
		if err != nil {
			return nil, fmt.Errorf("-http-addr: %w", err)
		}
		u.nodes = append(u.nodes, node)
	}
	return u, nil
}

// RoundTrip implements http.RoundTripper. It adds the command's credentials to an admitted request, unless the user has
// logged in with a token.
func (u *upstream) RoundTrip(r *http.Request) (*http.Response, error) {
	at := u.current.Load()
	node := u.nodes[int(at)%len(u.nodes)]
	r = r.Clone(r.Context())
	r.URL.Scheme, r.URL.Host, r.Host = node.Scheme, node.Host, cmp.Or(u.cfg.Host, node.Host)
	if r.Context().Value(admitted{}) != nil && r.Header.Get("X-Consul-Token") == "" {
		maps.Copy(r.Header, u.cfg.Header)
		if u.cfg.Authorize != nil {
			u.cfg.Authorize(r)
		}
	}
	resp, err := u.transport.RoundTrip(r)
	if err != nil { // also if the browser has given up, because the node may hang
		u.current.CompareAndSwap(at, at+1)
	}
	return resp, err
}
