// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"context"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// A twin is a running server of the same cluster and name that this one must yield to:
//
//   - A server whose store has a cluster yields only to a copy of that store, because both would vote under one ID. Any other
//     namesake has an ID of its own. It may be an empty replacement, which is not admitted until this server restores the quorum.
//   - A server without such a store yields to every namesake, so that it does not displace one.

// isTwin reports whether a server of this one's cluster is its twin. One that announces no store may be a copy.
func (o *Options) isTwin(a *announcement) bool {
	return a.Name == o.Node && (o.StoreID == "" || a.StoreID == "" || a.StoreID == o.StoreID)
}

// FindTwin returns the address of this server's twin in a cluster, or the empty string. It asks at the addresses of known, and
// wherever the servers there have this one. If none of them responds, it also asks at the addresses from join, which may be nil.
func FindTwin(ctx context.Context, mux *peernet.Mux, cfg Options, clusterID string, known []contract.Server, join func(context.Context) []string) string {
	// Without a name, the request does not announce that this server has moved.
	self := announcement{Cluster: cfg.Cluster, ClusterID: clusterID}
	asked := map[string]bool{cfg.AdvertiseAddress: true}
	var addresses []string
	for _, s := range known {
		addresses = append(addresses, s.Address)
	}
	responses := askAll(ctx, mux, self, notAsked(addresses, asked))
	if len(responses) == 0 && join != nil {
		lookup, cancel := context.WithTimeout(ctx, peernet.HandshakeTimeout)
		defer cancel()
		responses = askAll(ctx, mux, self, notAsked(join(lookup), asked))
	}
	for len(responses) > 0 {
		addresses = nil
		for peer, a := range responses {
			if cfg.isTwin(a) {
				return peer.Addr
			}
			if i := slices.IndexFunc(a.Servers, named(cfg.Node)); i >= 0 {
				addresses = append(addresses, a.Servers[i].Address)
			}
		}
		responses = askAll(ctx, mux, self, notAsked(addresses, asked))
	}
	return ""
}

// whyNotJoin returns why a server without a cluster must not join the one that it has found, or the empty string.
func whyNotJoin(ctx context.Context, mux *peernet.Mux, cfg Options, clusterID string, servers []contract.Server) string {
	twin := FindTwin(ctx, mux, cfg, clusterID, servers, nil)
	if twin == "" {
		return ""
	}
	return fmt.Sprintf("a server named %s is already running at %s: give this one another name", cfg.Node, twin)
}
