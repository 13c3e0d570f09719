// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"context"
	"math"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/routes"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/dnsserver"
)

// A server that has no cluster yet opens all its listeners, and keeps them when it has found one:
//
//	ServePending ──▶ Adopt ──▶ ServeAPI, StartDNS
//	  pending handlers   requests wait   the node's handlers
//
// Each request is served entirely by one set of handlers, so none is authorized by one and executed by the other.

// adoptWait is how long Adopt waits for the writes that the pending handlers are serving.
const adoptWait = time.Second

// A handover moves the listeners from the pending handlers to those of the node.
type handover struct {
	window  time.Duration       // how long a request waits for the node's handlers
	writes  *semaphore.Weighted // each write holds 1, and Adopt all
	pending context.Context     // of the pending handlers' requests; canceled by Adopt
	cancel  context.CancelFunc

	api  wiring.Config // set before done is closed
	done chan struct{} // closed by ServeAPI
}

// ServePending serves the API with the handlers of a server that has no cluster yet, and fails all DNS queries.
func (f *Frontend) ServePending(cfg wiring.Config) error {
	h := &handover{window: f.opts.RetryWindow, writes: semaphore.NewWeighted(math.MaxInt64), done: make(chan struct{})}
	h.pending, h.cancel = context.WithCancel(context.Background())
	f.handover = h
	f.exportFindings(cfg)
	if err := f.openAPI(cfg); err != nil {
		return err
	}
	f.StartDNS(noNames{})
	return nil
}

// Adopt gives the front end the identity that its server has in the cluster that it has found. Callers of the server port
// then wait for Mux().Serve, and clients for ServeAPI.
func (f *Frontend) Adopt(ctx context.Context, clusterID, nodeID string, servers []contract.Server) {
	f.mux.Pause()
	f.mux.SetClusterID(clusterID)
	f.mux.SetServers(servers)
	f.opts.NodeID = nodeID
	h := f.handover
	if h == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, adoptWait)
	defer cancel()
	_ = h.writes.Acquire(ctx, math.MaxInt64) // a slower write is canceled
	h.cancel()                               // the cluster's ACLs may forbid a stream that is open
}

// Pending reports whether the listeners of the API are open, and wait for ServeAPI.
func (f *Frontend) Pending() bool { return f.handover != nil && !f.handover.complete() }

func (h *handover) complete() bool {
	select {
	case <-h.done:
		return true
	default:
		return false
	}
}

// backend returns the Backend of the node once there is one, and until then that of cfg.
func (f *Frontend) backend(cfg *wiring.Config) wiring.Backend {
	if h := f.handover; h != nil && h.complete() {
		return h.api.Backend
	}
	return cfg.Backend
}

// wrap returns a handler that uses pending until the handover is complete, and afterwards the result of build. A request
// for data waits for that, as it would for a leader.
func (h *handover) wrap(pending http.Handler, build func(wiring.Config) http.Handler, stopping <-chan struct{}) http.Handler {
	node := sync.OnceValue(func() http.Handler { return build(h.api) })
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case h.complete():
		case h.admit(r):
			defer h.writes.Release(weightOf(r))
			h.servePending(pending, w, r)
			return
		case h.await(r.Context(), stopping):
		case h.pending.Err() != nil: // the cluster may have ACLs
			http.Error(w, contract.ErrNotMember.Error(), http.StatusServiceUnavailable)
			return
		default:
			h.servePending(pending, w, r)
			return
		}
		node().ServeHTTP(w, r)
	})
}

// admit reports whether the pending handlers serve a request immediately. The caller must then release its weight.
func (h *handover) admit(r *http.Request) bool {
	traits := routes.Traits(r.URL.Path)
	local := traits.Has(routeattr.Local) || traits.Has(routeattr.SetupReads) && r.Method == http.MethodGet
	return local && h.pending.Err() == nil && h.writes.TryAcquire(weightOf(r))
}

func weightOf(r *http.Request) int64 {
	if r.Method == http.MethodGet {
		return 0
	}
	return 1
}

// await reports whether the handover was completed in time.
func (h *handover) await(ctx context.Context, stopping <-chan struct{}) bool {
	timeout := time.NewTimer(h.window)
	defer timeout.Stop()
	select {
	case <-h.done:
		return true
	case <-timeout.C:
	case <-ctx.Done():
	case <-stopping:
	}
	return false
}

func (h *handover) servePending(pending http.Handler, w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(h.pending, cancel)()
	pending.ServeHTTP(w, r.WithContext(ctx))
}

// noNames is the dnsserver.Source of a server that has no cluster.
type noNames struct{}

// Catalog implements dnsserver.Source.
func (noNames) Catalog(context.Context, string, dnsserver.Freshness) (dnsserver.Catalog, error) {
	return nil, contract.ErrNoLeader
}

// currentNames is the dnsserver.Source that StartDNS was last given.
type currentNames struct{ f *Frontend }

// Catalog implements dnsserver.Source.
func (s currentNames) Catalog(ctx context.Context, datacenter string, fresh dnsserver.Freshness) (dnsserver.Catalog, error) {
	return (*s.f.names.Load()).Catalog(ctx, datacenter, fresh)
}
