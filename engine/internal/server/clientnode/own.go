// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"context"
	"net/http"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
)

// ownRequests marks requests that the node makes for itself. They are sent in the background. An application that waits for a
// registration makes them urgent through Relay.Hurry, including a comparison that is already in progress.
type ownRequests struct {
	relay       *relay.Relay
	enforcement atomic.Value // the acl.Enforcement of the last successful response
}

type tokenKey struct{}

// withToken adds a token to the node's own requests. The servers identify the node by its certificate, and use the token
// only for permissions on services.
func withToken(ctx context.Context, secret string) context.Context {
	return context.WithValue(ctx, tokenKey{}, secret)
}

// RoundTrip implements http.RoundTripper.
func (t *ownRequests) RoundTrip(req *http.Request) (*http.Response, error) {
	requester := frontend.OwnValue(contract.RequesterOf(req.Context()))
	req = req.Clone(relay.With(relay.InBackground(req.Context()), frontend.OwnHeader, requester))
	if secret, _ := req.Context().Value(tokenKey{}).(string); secret != "" {
		req.Header.Set("X-Consul-Token", secret)
	}
	resp, err := t.relay.RoundTrip(req)
	if err == nil && resp.StatusCode == http.StatusOK {
		t.enforcement.Store(acl.Enforcement(resp.Header.Get(frontend.EnforcementHeader)))
	}
	return resp, err
}

// denial is the text of a server's response with status 403.
type denial string

func (d denial) Error() string { return string(d) }
func (d denial) Unwrap() error { return acl.ErrDenied }

// serviceACLs implements localstate.ACLs.
type serviceACLs struct {
	own    *ownRequests
	tokens *tokenCache
}

// Enforcement implements localstate.ACLs.
func (a serviceACLs) Enforcement() acl.Enforcement {
	e, _ := a.own.enforcement.Load().(acl.Enforcement)
	return e
}

// ResolveToken implements localstate.ACLs. Like the servers, it knows nothing of this node's owner and recovery tokens.
func (a serviceACLs) ResolveToken(ctx context.Context, secret string) (*acl.Identity, error) {
	return a.tokens.lookUp(ctx, secret)
}
