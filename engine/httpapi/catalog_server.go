// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/catalog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// ClientRegistration returns the catalog entry of a client node.
//
// Deprecated: its parameter has an internal type, so other modules cannot use it.
func ClientRegistration(m *gossip.Member, datacenter string) api.CatalogRegistration {
	return catalog.ClientRegistration(m, datacenter)
}

// membersWaiter is a Waiter that blocks until the members change.
type membersWaiter struct{ MemberLister }

func (m membersWaiter) Changed(ctx context.Context, partition string, _ kv.Query, after uint64) (uint64, error) {
	return m.MembersChanged(ctx, partition, after)
}

// members returns the leader's view of the servers. For a blocking query, it waits until that view is newer than the
// client's index.
func (h *handler) members(w http.ResponseWriter, r *http.Request, p *params) (*Members, error) {
	if h.memberLister == nil {
		return nil, &statusError{http.StatusNotImplemented, "this node does not know the servers of its cluster"}
	}
	wait, err := h.newBlockingQueryOn(w, p, membersWaiter{h.memberLister}, kv.Query{})
	if err != nil {
		return nil, err
	}
	for c := p.consistency(); ; {
		all, m, err := h.memberLister.Members(r.Context(), p.partition, c)
		switch {
		case err != nil:
			return nil, err
		case c == Stale && p.maxStale > 0 && m.LastContact > p.maxStale:
			c = Default // too stale for this client: read from the leader
		case wait.ready(all.Index):
			writeMeta(w.Header(), all.Index, m, c)
			return &all, nil
		default:
			if err := wait.wait(r.Context()); err != nil {
				return nil, err
			}
			if _, err := h.identity(r.Context()); err != nil {
				return nil, err
			}
		}
	}
}
