// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"context"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/hardware"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// checkFeasible checks that the project can create or change the machines as planned. Without it, an apply could stop a
// machine to give it a type that its zone lacks, or delete one to replace it with an image that cannot boot.
func (p *Platform) checkFeasible(ctx context.Context, c platform.Cluster, todo model.Plan, have model.Observed) error {
	if err := p.checkPolicies(ctx, todo.Actions()).Join("the project does not allow these changes"); err != nil {
		return err
	}
	if err := cmp.Or(p.cfg.CheckPublicKey(todo), p.cfg.CheckVia(todo)); err != nil {
		return err
	}
	f := &preflightRun{p: p, ctx: ctx, c: c, have: have}
	regions, kinds, images, nodes := map[string]bool{}, map[[2]string]bool{}, map[string]bool{}, map[string]string{}
	zones := map[string][]string{} // nodes by zone, for zones that may be unused so far or in which a machine is replaced
	for _, t := range slices.Concat(todo.Parallel, todo.Serial) {
		for _, a := range slices.Concat(t.Stages...) {
			if a.Do != model.CreateInstance && a.Do != model.SetType {
				continue
			}
			i := a.Instance
			regions[model.RegionOf(i.Zone)], kinds[[2]string{i.Zone, i.MachineType}], nodes[t.Node] = true, true, ""
			if a.Do == model.CreateInstance { // a type change keeps the boot disk
				images[i.Image], nodes[t.Node] = true, i.Image
				if slices.Contains(p.cfg.Zones, i.Zone) || t.Replaces() {
					zones[i.Zone] = append(zones[i.Zone], t.Node)
				}
			}
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	f.lookUpProject()
	for zone, names := range zones {
		f.start(func() error { return f.zone(zone, names) })
	}
	f.lookUpTypes(regions, kinds, images)
	f.wg.Wait()
	if f.project != nil {
		return f.project
	}
	for _, n := range c.Nodes {
		image, changes := nodes[n.Name]
		if !changes {
			continue
		}
		m := p.cfg.Nodes[n.Name]
		f.fits(n.Name, image, f.types[m.Zone+"/"+m.MachineType])
		for _, kind := range p.cfg.DiskTypes(c, n.Name) {
			if err := hardware.CheckDiskSupported(kind, m.MachineType); err != nil {
				f.found.Add(platform.NodeError{Node: n.Name, Err: err})
			}
		}
	}
	f.found = append(f.found, f.quota(todo)...)
	f.found = append(f.found, p.cfg.CheckHostKeys(todo)...)
	f.found.Add(p.cfg.CheckKey(model.Plan{Serial: todo.Serial}))
	return f.found.Join("not all machines can be changed as requested")
}
