// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package explainhttp serves the explanations of DNS names and of locks.
//
// An explanation is the same whether or not anything exists that its caller may not read. It stores nothing, and decides
// nothing about DNS: package dnsserver does.
package explainhttp

import (
	"context"
	"errors"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/jsonclient"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
)

// An Explainer explains the DNS of its node.
type Explainer interface {
	// ExplainDNS returns a *jsonclient.StatusError if one of the caller's requests is refused.
	ExplainDNS(ctx context.Context, in Inquiry) (api.DNSExplanation, error)
}

// An Inquiry is as in package dnsserver.
type Inquiry struct {
	api.DNSQuestion

	Requests      http.RoundTripper
	Caller, Token func(context.Context) (*acl.Identity, error)
}

// Endpoints has the handlers of the package.
type Endpoints struct {
	node      *request.Node
	guard     *authz.Guard
	explainer Explainer // may be nil
	router    http.Handler
}

// New returns the endpoints of a node. router is the node's own API, without its limits on clients.
func New(node *request.Node, guard *authz.Guard, explainer Explainer, router http.Handler) *Endpoints {
	return &Endpoints{node: node, guard: guard, explainer: explainer, router: router}
}

// instanceBytes is the typical size of an api.ExplainedInstance's JSON.
const instanceBytes = 256

// DNS explains what this node responds for a name or a service.
func (e *Endpoints) DNS(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if e.explainer == nil {
		return request.Error(http.StatusNotImplemented, "this node has no DNS server")
	}
	if p.Partition != "default" {
		return request.BadRequest("DNS serves only the default partition")
	}
	query := r.URL.Query()
	out, err := e.explainer.ExplainDNS(r.Context(), Inquiry{
		DNSQuestion: api.DNSQuestion{Name: query.Get("name"), Service: query.Get("service"), Type: query.Get("type")},
		Requests:    subrequests{router: e.router, w: w, r: r},
		Caller:      func(ctx context.Context) (*acl.Identity, error) { return e.guard.SettledIdentity(ctx, contract.Stale) },
		Token:       e.dnsIdentity,
	})
	if refusal, ok := errors.AsType[*jsonclient.StatusError](err); ok {
		return request.Error(refusal.Status, refusal.Reason)
	}
	if err != nil {
		return err
	}
	out.Node = e.node.Name()
	return request.WriteResult(w, r, p, out, len(out.Instances)*instanceBytes)
}

func (e *Endpoints) dnsIdentity(ctx context.Context) (*acl.Identity, error) {
	if on, _ := e.guard.Access.On(); !on {
		return nil, nil // a nil identity has all permissions
	}
	return e.guard.Access.Who(ctx, e.guard.Restrictions.ACL.Token(acl.TokenDNS))
}
