// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var _ platform.Resetter = (*Platform)(nil)

// Loss implements platform.Resetter. A machine that was reinstalled and still has its data disk counts as a server.
// Only attached disks are seen; see platform.ProveLoss.
func (p *Platform) Loss(ctx context.Context, id string) (*platform.Loss, error) {
	p.Expect(id)
	return p.identifyAll(ctx, p.names(), (*node).try).provenLoss(id)
}

// Reset implements platform.Resetter. The servers' machines are blank, so there is nothing to delete.
func (p *Platform) Reset(ctx context.Context, c platform.Cluster, _ func(string)) error {
	p.Expect(c.ID)
	all := p.identifyAll(ctx, p.names(), (*node).wait)
	if silent := all.failures(); len(silent) > 0 {
		return silent.join(len(all))
	}
	if loss, err := platform.ProveLoss(ctx, p, c); err != nil {
		return err
	} else if loss == nil {
		return platform.ErrDataRemains
	}
	return p.SetOwnership(ctx, c.ID, *c.Ownership)
}

var errMayHaveData = errors.New("a disk may still have data of the cluster")

// provenLoss is like loss, but returns an error if a machine that has no record of the cluster has a disk that may hold the
// cluster's data.
func (as answers) provenLoss(id string) (*platform.Loss, error) {
	loss := as.loss(id)
	if loss == nil {
		return nil, nil // no loss is known
	}
	for _, name := range as.names() {
		a, why := as[name], ""
		if i := slices.IndexFunc(a.disks, func(d claim) bool { return d.Cluster.ID == id }); i >= 0 {
			why = "it has the data disk of node " + a.disks[i].Node
		} else if a.unread != "" {
			why = "the contents of " + a.unread + " are unknown"
		} else {
			continue
		}
		return nil, &problem.Cause{What: "the machine of node " + name + " is not blank", Err: fmt.Errorf("%w: %s", errMayHaveData, why),
			Next: "Attach each data disk to its own node, and check its file system. If its data is not needed, detach or erase the disk."}
	}
	return loss, nil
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
func (f inspection) awaitsServers() bool {
	return f.record != nil && f.record.Client && f.record.Ownership != nil && f.record.Ownership.Unfinished
}
