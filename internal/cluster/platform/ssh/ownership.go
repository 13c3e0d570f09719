// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"context"
	"maps"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// Ownership implements platform.Platform. It returns the newest record among the reachable machines. If none of them belongs
// to the cluster, it waits for the others, as Adopt does.
func (p *Platform) Ownership(ctx context.Context, id string) (*platform.Ownership, error) {
	all := p.identifyAll(ctx, p.names(), (*node).try)
	h, known := all.ownership(id)
	if !known && len(all.waitFor()) > 0 {
		maps.Copy(all, p.identifyAll(ctx, all.waitFor(), (*node).wait))
		h, known = all.ownership(id)
	}
	if silent := all.failures(); !known && len(silent) > 0 {
		return nil, silent.join(len(all))
	}
	return h, nil
}

// ownership returns the cluster's newest ownership record. known is false if no machine is known to belong to the cluster.
func (as answers) ownership(id string) (h *platform.Ownership, known bool) {
	for _, a := range as {
		if has := a.claim(); has == nil || has.Cluster.ID != id {
			continue
		}
		known = true
		if a.record == nil {
			continue
		}
		if a.record.Destroying {
			return nil, true
		}
		h = h.Newer(a.record.Ownership)
	}
	return h, known
}

// SetOwnership implements platform.Platform. An unreachable machine does not prevent writes to the others.
func (p *Platform) SetOwnership(ctx context.Context, id string, h platform.Ownership) error {
	all := p.identifyAll(ctx, p.names(), (*node).try)
	failed := p.each(p.names(), func(n *node) error {
		a := all[n.name]
		if a.err != nil || a.record == nil || a.record.Cluster.ID != id || a.record.Destroying {
			return a.err
		}
		next := *a.record
		next.Ownership = &h
		return n.write(ctx, &next, false)
	})
	return failed.join(len(all))
}
