// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// neverSetUp reports whether no Ensure has completed on any of the machines, because that pins their host keys. Machines of
// early releases have no pins either.
func neverSetUp(instances []model.Instance) bool {
	return !slices.ContainsFunc(instances, func(i model.Instance) bool { return len(i.PinnedKeys()) > 0 })
}

// Resumes implements platform.Resumer.
func (p *Platform) Resumes(ctx context.Context, c platform.Cluster) bool {
	p, err := p.located(ctx, c)
	if err != nil {
		return false
	}
	network, err := p.network(ctx, c)
	if err != nil {
		return false
	}
	have, err := p.client.Observe(ctx, p.cfg)
	if err != nil {
		return false
	}
	want := p.cfg.Want(c, network)
	todo, err := model.PlanFor(want, have)
	if err != nil || len(todo.Serial)+len(todo.Late) > 0 {
		return false
	}
	have = have.Of(c.ID)
	if larger, otherType := want.Unfitting(have); len(larger)+len(otherType) > 0 { // a new cluster gets exactly the configured disks
		return false
	}
	surplus := slices.ContainsFunc(have.Disks, func(d model.Disk) bool { return !named(c, d.Node()) }) // every machine has a boot disk
	return len(have.Instances) > 0 && neverSetUp(have.Instances) && !surplus
}
