// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"context"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Limited returns next wrapped in the node's limits on clients, if it has any.
func (g *Guard) Limited(next http.Handler, traits routeattr.Lookup) http.Handler {
	if g.controller == nil {
		return next
	}
	return g.controller.Handler(next, traits, g.identify)
}

// identify implements admission.Identify.
func (g *Guard) identify(r *http.Request, confirm bool) (budget.Client, bool) {
	ctx, secret := r.Context(), request.SecretOf(r)
	conn := admission.ConnOf(ctx)
	if conn == nil || conn.Relayed {
		return g.client(ctx, secret, confirm)
	}
	if secret == "" {
		return conn.Peer, false
	}
	if client, ok := conn.Token(secret); ok && !confirm {
		return client, false
	}
	client, node := g.client(ctx, secret, confirm)
	if client.Kind() == budget.ByToken {
		conn.Remember(secret, client)
	}
	return client, node
}

// Produce calls produce when the request's client may have results of up to size bytes. produce must charge them.
func (g *Guard) Produce(ctx context.Context, size int, produce func() error) error {
	if g.controller == nil || size == 0 {
		return produce()
	}
	ticket, err := g.controller.Results(ctx, size, g.Client(ctx))
	if err != nil {
		return err
	}
	defer ticket.Release()
	err = produce()
	if err == nil {
		ticket.Completed()
	}
	return err
}

// TokenVerifier is the part of an Access that recognizes a token without waiting for a leader.
type TokenVerifier interface {
	// Exists reports whether a secret is known to be that of a token. It grants no permission.
	Exists(ctx context.Context, secret string) bool
	// Accessor returns the accessor ID of a token that is known to exist, or else the empty string. It does not wait.
	Accessor(secret string) string
}

// Client returns the client that is charged for the request of a context, which Identify must have seen.
func (g *Guard) Client(ctx context.Context) budget.Client {
	client, _ := g.client(ctx, secretIn(ctx), true)
	return client
}

// client returns the client of a request with the given token, and whether it is a client node acting for itself. An
// unknown token counts as no token: inventing tokens would otherwise multiply a client's share.
func (g *Guard) client(ctx context.Context, secret string, confirm bool) (budget.Client, bool) {
	origin := request.OriginOf(ctx)
	if origin != nil && origin.Own {
		return budget.Node(origin.Node), true
	}
	return budget.Token(g.accessor(ctx, secret, confirm)).At(hostOf(ctx, origin)), false
}

// hostOf returns where a request comes from. Behind a client node, that is the application's address as the node reports it.
func hostOf(ctx context.Context, origin *request.Origin) budget.Client {
	if origin != nil {
		caller, _ := relay.CallerOf(ctx)
		return budget.Relayed(origin.Node, budget.Remote(caller.Address).Addr())
	}
	if conn := admission.ConnOf(ctx); conn != nil {
		return conn.Peer
	}
	return budget.Client{}
}

// accessor returns the accessor ID of a token, or the empty string if the token is unknown or ACLs are disabled.
func (g *Guard) accessor(ctx context.Context, secret string, confirm bool) string {
	if secret == "" {
		return ""
	}
	if on, _ := g.Access.On(); !on {
		return ""
	}
	accessor := g.Access.Accessor(secret)
	if accessor == "" && confirm && g.Access.Exists(ctx, secret) {
		return g.Access.Accessor(secret)
	}
	return accessor
}

// apply passes an authorized write to the backend, once it is its client's turn.
func (g *Guard) apply(ctx context.Context, partition string, cmd kv.Command) (kv.Result, error) {
	if g.controller == nil {
		return g.backend.Apply(ctx, partition, cmd)
	}
	ticket, err := g.controller.Write(ctx, partition, len(cmd.Key)+len(cmd.Value), func() budget.Client { return g.Client(ctx) })
	if err != nil {
		return kv.Result{}, err
	}
	defer ticket.Release()
	res, err := g.backend.Apply(ctx, partition, cmd)
	if err == nil {
		ticket.Completed()
	}
	return res, err
}
