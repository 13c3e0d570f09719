// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"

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

// An aclWait says which requests of a route wait until the node knows whether ACLs are enabled. The routes that diagnose
// and recover a cluster without a leader must not wait.
type aclWait byte

const (
	awaitAlways aclWait = iota
	// awaitACLState lets a stale read wait only until the local state is readable.
	awaitACLState
	// awaitSettings lets every read wait only until the local state is readable.
	awaitSettings
	// awaitUnlessStale does not delay a stale read.
	awaitUnlessStale
	// awaitWrites does not delay reads.
	awaitWrites
	// awaitIfUninformed delays writes while the node has no record of the ACL settings, because it later writes them into
	// the catalog without a token.
	awaitIfUninformed
	// awaitNever leaves any waiting to the guard of the data.
	awaitNever
)

// awaitACLs delays a request as its route requires.
func (h *handler) awaitACLs(r *http.Request, await aclWait, p *params) error {
	read := r.Method == http.MethodGet
	switch {
	case await == awaitACLState && read && p.stale, await == awaitSettings && read:
		return h.data.readable(r.Context())
	case await == awaitNever, await == awaitWrites && read, await == awaitUnlessStale && read && p.stale,
		await == awaitIfUninformed && (read || h.starting == nil || !h.starting.Uninformed()):
		return nil
	}
	return h.access.Settled(r.Context())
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
