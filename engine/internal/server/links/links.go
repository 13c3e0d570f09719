// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package links is a server's end of the lasting streams on a client node's connection: the server's status (status.go) and the
// node's views (views.go). Package relay is the other end. The package stores nothing.
package links

import (
	"context"
	"net/http"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/publisher"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
)

// Server is the part of a server that its status describes. Its methods read only memory.
type Server interface {
	Ready() error
	LeaderAddress(partition string) (string, error)
	RaftConfiguration(partition string) (api.RaftConfiguration, error)
}

// Config configures the streams. All fields are required.
type Config struct {
	Server Server
	Views  *publisher.Publisher
	// Draining is canceled when the server begins to stop.
	Draining context.Context
}

type handler struct {
	cfg   Config
	node  *wiring.Config
	next  http.Handler
	board board

	mu struct {
		sync.Mutex
		views map[string]int // the streams of each client node that has any
	}
}

// Wrap implements wiring.Config.Wrap. Use it only for the requests of authenticated client nodes.
func (c Config) Wrap(node *wiring.Config, next http.Handler) http.Handler {
	h := &handler{cfg: c, node: node, next: next}
	h.board.sample = h.status
	h.mu.views = map[string]int{}
	return h
}

// ServeHTTP implements http.Handler.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var serve http.HandlerFunc
	switch r.URL.Path {
	case relay.StatusPath:
		serve = h.serveStatus
	case viewproto.StreamPath:
		serve = h.serveViews
	}
	if serve == nil || r.ProtoMajor != 2 || forApplication(r) {
		h.next.ServeHTTP(w, r)
		return
	}
	serve(w, r)
}

func forApplication(r *http.Request) bool {
	_, relayed := relay.CallerOf(r.Context())
	return relayed
}
