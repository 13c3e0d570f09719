// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// ClientRegistration is what the catalog has of a node that is no server: its node, and the check that it is there.
func ClientRegistration(m *gossip.Member, datacenter string) api.CatalogRegistration {
	host, _ := contract.SplitAddress(m.Address)
	return contract.NodeRegistration(m.Name, m.Tags["id"], host, m.Tags["build"], datacenter, m.Status == gossip.Alive)
}

// membersWaiter has who waits for a change wait for one of the members.
type membersWaiter struct{ MemberLister }

func (m membersWaiter) Changed(ctx context.Context, partition string, _ kv.Query, after uint64) (uint64, error) {
	return m.MembersChanged(ctx, partition, after)
}

// members are the servers as their leader sees them, once there is something newer than the client has.
func (h *handler) members(w http.ResponseWriter, r *http.Request, p *params) (*Members, error) {
	if h.memberLister == nil {
		return nil, &statusError{http.StatusNotImplemented, "this node does not know the servers of its cluster"}
	}
	wait, err := h.patienceOf(w, p, membersWaiter{h.memberLister}, kv.Query{})
	if err != nil {
		return nil, err
	}
	for c := p.consistency(); ; {
		all, m, err := h.memberLister.Members(r.Context(), p.partition, c)
		switch {
		case err != nil:
			return nil, err
		case c == Stale && p.maxStale > 0 && m.LastContact > p.maxStale:
			c = Default // too old for this client: ask the leader
		case wait.enough(all.Index):
			writeMeta(w.Header(), all.Index, m, c)
			return &all, nil
		default:
			if err := wait.wait(r.Context()); err != nil {
				return nil, err
			}
		}
	}
}
