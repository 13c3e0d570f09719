// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// NotReadyHeader is "true" in the response for ErrNotReady. Other responses with status 503 do not have it.
const NotReadyHeader = api.NotReadyHeader

// RefuseLinkLocalHeader is "true" in a ready server's response to /_status/ready if the setting checks.refuse_link_local
// is. Client nodes learn the setting from it, because they may have no token that can read settings.
const RefuseLinkLocalHeader = "Holdfast-Refuse-Link-Local"

// ReadinessReporter is a Backend that reports whether it can serve. Any other Backend is ready until it drains.
type ReadinessReporter interface {
	// Ready returns nil while the node can serve reads and writes, and otherwise the reason. It does not block.
	// The reason is shown to clients that have no token.
	Ready() error
}

// Replica is a Backend whose state can be outdated.
type Replica interface {
	// AfterLeaderLoss calls f once the partition has had no leader for longer than an election takes, like context.AfterFunc.
	AfterLeaderLoss(partition string, f func()) (stop func() bool)
	// Readable returns ErrNotReady until the partition that holds settings and ACLs has caught up. It may wait briefly.
	Readable(ctx context.Context) error
}

// readable must precede the permission check of a stale read: by catching up, a node may learn that ACLs are enabled.
func (g *guard) readable(ctx context.Context) error {
	if g.replica != nil {
		return g.replica.Readable(ctx)
	}
	return nil
}

// awaitACLs delays requests that change the cluster, or that read its ACLs or settings, until the node knows whether
// ACLs are enabled. The routes that diagnose and recover a cluster without a leader are not delayed.
func (h *handler) awaitACLs(r *http.Request, path string, p *params) error {
	read, aboutACLs := r.Method == http.MethodGet, strings.HasPrefix(path, "/v1/acl/")
	switch {
	case read && (path == "/v1/operator/settings" || aboutACLs && p.stale):
		return h.data.readable(r.Context())
	case aboutACLs, path == "/v1/snapshot" && (!read || !p.stale), !read && strings.HasPrefix(path, "/v1/operator/"):
		return h.access.Settled(r.Context())
	case !read && (strings.HasPrefix(path, "/v1/agent/service/") || strings.HasPrefix(path, "/v1/agent/check/") || path == "/v1/agent/maintenance"):
		// The node later writes these into the catalog without a token.
		if h.starting != nil && h.starting.Uninformed() {
			return h.access.Settled(r.Context())
		}
	}
	return nil
}

// ready serves /_status/ready.
func (h *handler) ready(w http.ResponseWriter, _ *http.Request, _ *params) error {
	w.Header().Set("Cache-Control", "no-store")
	select {
	case <-h.stopping:
		return fmt.Errorf("%w: it is shutting down", ErrNotReady)
	default:
	}
	if h.drainer != nil && h.drainer.Draining() {
		return fmt.Errorf("%w: it is draining", ErrNotReady)
	}
	if h.readiness != nil {
		if err := h.readiness.Ready(); errors.Is(err, ErrNotReady) {
			return err
		} else if err != nil {
			return fmt.Errorf("%w: %w", ErrNotReady, err)
		}
	}
	if h.backend.Settings().Settings[kv.SettingRefuseLinkLocal] == "true" {
		w.Header().Set(RefuseLinkLocalHeader, "true")
	}
	w.Header()["Content-Type"] = textType
	_, _ = w.Write([]byte("ready\n")) // the client may have disconnected
	return nil
}
