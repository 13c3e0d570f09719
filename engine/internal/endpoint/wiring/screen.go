// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package wiring

import (
	"context"
	"net/http"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/routes"
)

// A Front decides which requests reach a node's routes. It runs inside admission.
type Front interface {
	// Handler returns the handler in front of routes. screen applies the node's restrictions that do not involve tokens: its host
	// names, the protection from other origins, blocked paths and the sources of writes. It responds unless it returns true.
	Handler(routes http.Handler, screen func(http.ResponseWriter, *http.Request) bool) http.Handler
}

type passedKey struct{}

// newScreen returns the screen of a Front. It is a router that relays every path, so its checks are those of the node's own.
func newScreen(node *request.Node, cfg *Config) func(http.ResponseWriter, *http.Request) bool {
	all := &cfg.Restrictions
	guard := authz.New(node, authz.Config{
		Backend: cfg.Backend.methods, Access: cfg.Access,
		Restrictions: authz.Restrictions{BlockedPaths: all.BlockedPaths, WritesFrom: all.WritesFrom, ResponseHeaders: all.ResponseHeaders},
	})
	pass := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		ctx := r.Context()
		if passed, ok := ctx.Value(passedKey{}).(*bool); ok {
			*passed = true
		}
	})
	router := routes.New(node, guard, nil, routes.Config{Hosts: slices.Clone(cfg.Hosts), Relay: pass})
	return func(w http.ResponseWriter, r *http.Request) (passed bool) {
		r = r.Clone(context.WithValue(r.Context(), passedKey{}, &passed))
		r.Header.Del("Accept-Encoding") // the router would start a compressed response
		router.ServeHTTP(w, r)
		return passed
	}
}
