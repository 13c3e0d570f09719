// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"context"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// A client node cannot change the cluster's ACL settings. If its acl block requires the default policy "deny" and the
// cluster has another, it refuses requests.

// Who implements authz.Access.
func (a *tokenCache) Who(ctx context.Context, secret string) (*acl.Identity, error) {
	if a.owner != nil && secret != "" && a.owner(secret) {
		return acl.Manager(acl.OwnerName), nil
	}
	if id := a.config.Recovery(a.node, secret); id != nil {
		return id, nil
	}
	id, err := a.lookUp(ctx, secret)
	if err == nil && a.config.Deny && (id == nil || a.currentMode() != aclDeny) {
		return nil, authz.ErrPermissiveCluster
	}
	return id, err
}

// problems reports a cluster that is more permissive than the acl block, and an assumption that ACLs are disabled.
func (a *tokenCache) problems() []api.Problem {
	if on, _ := a.On(); !on && a.Uninformed() {
		return []api.Problem{{
			What: "this node assumes that ACLs are disabled", Why: "no ready server confirms the cluster's settings",
			Next: "Restore its connection to the servers, or their quorum. If the cluster uses ACLs, add an acl block to this node",
		}}
	}
	p := api.Problem{
		Kind: string(health.Unenforced), What: "the cluster does not enforce this node's acl block",
		Next: "Add the acl block to the servers, or run holdfast acl enable with the same default policy",
	}
	switch mode := a.currentMode(); {
	case a.config.Deny && mode != aclDeny:
		p.Why, p.Failing = "the cluster does not deny by default, so this node refuses requests", true
	case a.config.Enabled && mode == aclOff:
		p.Why = "ACLs are disabled in the cluster"
	default:
		return nil
	}
	return []api.Problem{p}
}

// dnsRequests sends the queries of the DNS server, with the configured token.
type dnsRequests struct{ access *tokenCache }

// RoundTrip implements http.RoundTripper.
func (t dnsRequests) RoundTrip(req *http.Request) (*http.Response, error) {
	if t.access.config.Deny {
		if _, err := t.access.Who(req.Context(), ""); err != nil {
			return nil, err
		}
		req = req.WithContext(relay.WithDenyRequired(req.Context()))
	}
	if token := t.access.config.Token(acl.TokenDNS); token != "" {
		req = req.Clone(req.Context())
		req.Header.Set("X-Consul-Token", token)
	}
	return t.access.relay.RoundTrip(req)
}

// ReloadTokens replaces the node's agent tokens with those of a reloaded acl block.
func (c *Client) ReloadTokens(next acl.Config) { c.cfg.Restrictions.ACL.ReloadTokens(&next) }
