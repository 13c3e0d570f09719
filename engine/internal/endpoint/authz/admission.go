// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"context"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/trait"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Limited returns next wrapped in the node's limits on clients, if it has any.
func (g *Guard) Limited(next http.Handler, traits trait.Lookup) http.Handler {
	if g.controller == nil {
		return next
	}
	return g.controller.Handler(next, traits, func(r *http.Request) (admission.Client, bool) { return g.client(r.Context(), request.SecretOf(r)) })
}

// tokenVerifier is an Access that can recognize a token without waiting for a leader.
type tokenVerifier interface {
	// Exists reports whether a secret is known to be that of a token. It grants no permission.
	Exists(ctx context.Context, secret string) bool
}

// client returns the client of a request with the given token, and whether it is a client node acting for itself. An
// unknown token counts as no token: inventing tokens would otherwise multiply a client's share.
func (g *Guard) client(ctx context.Context, secret string) (admission.Client, bool) {
	origin := request.OriginOf(ctx)
	verifier, verifies := g.Access.(tokenVerifier)
	switch on, _ := g.Access.On(); {
	case origin != nil && origin.Own:
		return g.controller.Client(admission.ByNode, origin.Node), true
	case on && secret != "" && verifies && verifier.Exists(ctx, secret):
		return g.controller.Client(admission.ByToken, secret), false
	case origin != nil:
		return g.controller.Client(admission.ByRelay, origin.Node), false
	}
	address := ""
	if conn := admission.ConnOf(ctx); conn != nil {
		address = conn.Address
	}
	return g.controller.Client(admission.ByAddress, address), false
}

// apply passes an authorized write to the backend, once it is its client's turn.
func (g *Guard) apply(ctx context.Context, partition string, cmd kv.Command) (kv.Result, error) {
	if g.controller == nil {
		return g.backend.Apply(ctx, partition, cmd)
	}
	ticket, err := g.controller.Write(ctx, partition, len(cmd.Key)+len(cmd.Value), func() admission.Client {
		client, _ := g.client(ctx, secretIn(ctx))
		return client
	})
	if err != nil {
		return kv.Result{}, err
	}
	defer ticket.Release()
	res, err := g.backend.Apply(ctx, partition, cmd)
	if err == nil && res.OK {
		ticket.Applied()
	}
	return res, err
}
