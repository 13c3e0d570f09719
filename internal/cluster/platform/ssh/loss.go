// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

var _ platform.Resetter = (*Platform)(nil)

// Loss implements platform.Resetter. A machine that was reinstalled and still has its data disk counts as a server.
func (p *Platform) Loss(ctx context.Context, id string) (*platform.Loss, error) {
	p.Expect(id)
	return p.lookAll(ctx, p.names(), (*node).try).loss(id), nil
}

// Reset implements platform.Resetter. The servers' machines are blank, so there is nothing to delete.
func (p *Platform) Reset(ctx context.Context, c platform.Cluster, _ func(string)) error {
	p.Expect(c.ID)
	all := p.lookAll(ctx, p.names(), (*node).wait)
	if silent := all.silent(); len(silent) > 0 {
		return silent.join(len(all))
	}
	if all.loss(c.ID) == nil {
		return platform.ErrDataRemains
	}
	return p.SetHold(ctx, c.ID, *c.Hold)
}

// loss returns nil unless every machine responded and is blank or a client of the cluster.
func (as answers) loss(id string) *platform.Loss {
	loss := &platform.Loss{}
	for _, name := range as.names() {
		switch a := as[name]; {
		case a.err == nil && a.claim() == nil:
		case a.err == nil && a.record != nil && a.record.Client && a.record.Cluster.ID == id && !a.record.Destroying:
			loss.Clients = append(loss.Clients, name)
		default:
			return nil
		}
	}
	return loss
}

// awaitsServers reports whether the machine is a client of a cluster whose servers are being created. Its spec
// may still name the servers that were lost.
func (f found) awaitsServers() bool {
	return f.record != nil && f.record.Client && f.record.Hold != nil && f.record.Hold.Unfinished
}
