// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// limited returns the handler wrapped in the limits of a controller, which may be nil.
func (h *handler) limited(c *admission.Controller) http.Handler {
	if c == nil {
		return h
	}
	verifier, _ := h.access.(tokenVerifier)
	clients := clients{c, h.access, verifier}
	h.data.backend = queuedBackend{h.data.backend, clients}
	return c.Handler(h, Traits, func(r *http.Request) (admission.Client, bool) { return clients.identify(r.Context(), secretOf(r)) })
}

// clients identifies the senders of requests for admission.
type clients struct {
	controller *admission.Controller
	access     Access
	verifier   tokenVerifier // nil if access does not implement it
}

// tokenVerifier is an Access that can recognize a token without waiting for a leader.
type tokenVerifier interface {
	// Exists reports whether a secret is known to be that of a token. It grants no permission.
	Exists(ctx context.Context, secret string) bool
}

// identify returns the client of a request with the given token, and whether it is a client node acting for itself. An
// unknown token counts as no token: inventing tokens would otherwise multiply a client's share.
func (c clients) identify(ctx context.Context, secret string) (admission.Client, bool) {
	origin := originOf(ctx)
	switch on, _ := c.access.On(); {
	case origin != nil && origin.Own:
		return c.controller.Client(admission.ByNode, origin.Node), true
	case on && secret != "" && c.verifier != nil && c.verifier.Exists(ctx, secret):
		return c.controller.Client(admission.ByToken, secret), false
	case origin != nil:
		return c.controller.Client(admission.ByRelay, origin.Node), false
	}
	address := ""
	if conn := admission.ConnOf(ctx); conn != nil {
		address = conn.Address
	}
	return c.controller.Client(admission.ByAddress, address), false
}

// queuedBackend makes authorized writes wait for their client's turn.
type queuedBackend struct {
	Backend
	clients clients
}

// Apply implements Backend.
func (b queuedBackend) Apply(ctx context.Context, partition string, cmd kv.Command) (kv.Result, error) {
	ticket, err := b.clients.controller.Write(ctx, partition, len(cmd.Key)+len(cmd.Value), func() admission.Client {
		secret := ""
		if c, _ := ctx.Value(callerKey{}).(*caller); c != nil {
			secret = c.secret
		}
		client, _ := b.clients.identify(ctx, secret)
		return client
	})
	if err != nil {
		return kv.Result{}, err
	}
	defer ticket.Release()
	res, err := b.Backend.Apply(ctx, partition, cmd)
	if err == nil && res.OK {
		ticket.Applied()
	}
	return res, err
}
