// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Restrictions are the security settings of one node's configuration. The zero value adds no restriction.
type Restrictions struct {
	ACL acl.Config
	// BlockedPaths are prefixes of the paths that the node refuses.
	BlockedPaths []string
	// WritesFrom are the networks that may send requests other than reads. If it is empty, all may.
	WritesFrom []netip.Prefix
	// FilterMaxCost is the average number of steps that ?filter may take per element; 0 selects the default.
	FilterMaxCost int
	// EnableDebug serves /debug/pprof/ even if ACLs are disabled.
	EnableDebug bool
	// DisableCache ignores ?cached, and makes a client node relay all HTTP requests instead of serving them from views.
	DisableCache bool
	// MaxValueBytes limits a value, and MaxTxnBytes the JSON of a transaction; 0 selects kv.MaxValueBytes.
	MaxValueBytes, MaxTxnBytes int
	// ResponseHeaders are added to the responses to the node's own clients. Their names are canonical. Those of CORS also
	// allow cross-origin writes.
	ResponseHeaders http.Header
}

// ValueLimit returns the maximum size of a value.
func (c *Restrictions) ValueLimit() int64 { return int64(cmp.Or(c.MaxValueBytes, kv.MaxValueBytes)) }

// TxnLimit returns the maximum size of a transaction's JSON. As in Consul, it is at least the limit of a value.
func (c *Restrictions) TxnLimit() int64 {
	return max(int64(cmp.Or(c.MaxTxnBytes, kv.MaxValueBytes)), c.ValueLimit())
}

// AllowsOrigin reports whether the response headers grant a browser's request its origin and its method.
func (c *Restrictions) AllowsOrigin(r *http.Request) bool {
	origin := c.ResponseHeaders.Get("Access-Control-Allow-Origin")
	if origin == "" || origin != "*" && origin != r.Header.Get("Origin") {
		return false
	}
	return slices.ContainsFunc(strings.Split(c.ResponseHeaders.Get("Access-Control-Allow-Methods"), ","), func(method string) bool {
		method = strings.TrimSpace(method)
		return method == "*" || method == r.Method
	})
}

// Restrict applies the Restrictions to a request of this node's own clients, and returns it with the default token if
// it has none. A client node applies its own before it relays a request. relayedToDeny reports whether the request is
// relayed and depends on the servers' default policy.
func (g *Guard) Restrict(r *http.Request, relayedToDeny func(*http.Request) bool) (*http.Request, error) {
	if request.OriginOf(r.Context()) != nil {
		return r, g.honorDeny(r.Context())
	}
	c := &g.Restrictions
	fallback := c.ACL.Token(acl.TokenDefault)
	if !c.ACL.Enabled && fallback == "" && len(c.BlockedPaths) == 0 && len(c.WritesFrom) == 0 {
		return r, nil
	}
	if slices.ContainsFunc(c.BlockedPaths, func(prefix string) bool { return strings.HasPrefix(r.URL.Path, prefix) }) {
		return r, fmt.Errorf("%w: Endpoint is blocked by agent configuration (http_config.block_endpoints)", acl.ErrDenied)
	}
	if len(c.WritesFrom) > 0 && r.Method != http.MethodGet && r.Method != http.MethodHead && r.Method != http.MethodOptions {
		from, _ := netip.ParseAddrPort(r.RemoteAddr) // no network contains an invalid address
		if !slices.ContainsFunc(c.WritesFrom, func(n netip.Prefix) bool { return n.Contains(from.Addr().Unmap().WithZone("")) }) {
			return r, fmt.Errorf("%w: Access is restricted: writes from this address are not allowed (http_config.allow_write_http_from)", acl.ErrDenied)
		}
	}
	if c.ACL.Deny && relayedToDeny(r) {
		var err error
		r, err = g.RequireDeny(r)
		if err != nil {
			return r, err
		}
	}
	if fallback != "" && !g.node.WAN && request.SecretOf(r) == "" { // the default token is for this node's own clients
		r = r.Clone(r.Context())
		r.Header.Set("X-Consul-Token", fallback)
	}
	return r, nil
}

// ErrPermissiveCluster refuses the requests of a client node whose acl block is stricter than its servers.
var ErrPermissiveCluster = fmt.Errorf(`%w: this node is configured with acl.default_policy = "deny", but its cluster does not deny by default`, acl.ErrDenied)

// RequireDeny prepares a request for the relay of a client node. If the node is configured to deny by default, the server that
// receives the request must do so too. The node also checks the policy itself.
func (g *Guard) RequireDeny(r *http.Request) (*http.Request, error) {
	if !g.Restrictions.ACL.Deny {
		return r, nil
	}
	_, err := g.Access.Who(r.Context(), "")
	return r.WithContext(relay.WithDenyRequired(r.Context())), err
}

// honorDeny is the server's side of RequireDeny. A server that was cut off may have other settings than the one that the
// client node has checked.
func (g *Guard) honorDeny(ctx context.Context) error {
	if !relay.DenyRequired(ctx) {
		return nil
	}
	if on, allows := g.Access.On(); on && !allows {
		return nil
	}
	if err := g.Access.Settled(ctx); err != nil { // it may be catching up
		return err
	}
	if on, allows := g.Access.On(); !on || allows {
		return ErrPermissiveCluster
	}
	return nil
}

// KeepConfigured refuses a change of settings that contradicts the node's acl block, because the node would revert it.
func (g *Guard) KeepConfigured(change map[string]*string) error {
	for name, required := range g.Restrictions.ACL.Settings() {
		if value, ok := change[name]; ok && (value == nil || *value != required) {
			return request.Error(http.StatusConflict, fmt.Sprintf(
				"the configuration of this server requires %s = %s: change the acl block on all servers and restart them first", name, required))
		}
	}
	return nil
}
