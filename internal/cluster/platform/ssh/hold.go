// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"context"
	"maps"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// Hold implements platform.Platform. It returns the newest record among the reachable machines. If none of them belongs
// to the cluster, it waits for the others, as Adopt does.
func (p *Platform) Hold(ctx context.Context, id string) (*platform.Hold, error) {
	all := p.lookAll(ctx, p.names(), (*node).try)
	h, known := all.hold(id)
	if !known && len(all.waitFor()) > 0 {
		maps.Copy(all, p.lookAll(ctx, all.waitFor(), (*node).wait))
		h, known = all.hold(id)
	}
	if silent := all.silent(); !known && len(silent) > 0 {
		return nil, silent.join(len(all))
	}
	return h, nil
}

// hold returns the cluster's newest ownership record. known is false if no machine is known to belong to the cluster.
func (as answers) hold(id string) (h *platform.Hold, known bool) {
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
		h = h.Newer(a.record.Hold)
	}
	return h, known
}

// SetHold implements platform.Platform. An unreachable machine does not prevent writes to the others.
func (p *Platform) SetHold(ctx context.Context, id string, h platform.Hold) error {
	all := p.lookAll(ctx, p.names(), (*node).try)
	failed := p.each(p.names(), func(n *node) error {
		a := all[n.name]
		if a.err != nil || a.record == nil || a.record.Cluster.ID != id || a.record.Destroying {
			return a.err
		}
		next := *a.record
		next.Hold = &h
		return n.write(ctx, &next, false)
	})
	return failed.join(len(all))
}
