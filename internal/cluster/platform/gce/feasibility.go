// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// checkFeasible checks that the project can create or change the machines as planned. It rejects a plan before a machine is
// stopped for a type that its zone lacks, or deleted for an image that cannot boot on it.
func (p *Platform) checkFeasible(ctx context.Context, c platform.Cluster, todo plan, have observed) error {
	f := &preflightRun{p: p, ctx: ctx, c: c, have: have}
	regions, kinds, images, nodes := map[string]bool{}, map[[2]string]bool{}, map[string]bool{}, map[string]string{}
	zones := map[string][]string{} // nodes by zone, for zones that may be unused so far or in which a machine is replaced
	for _, t := range slices.Concat(todo.parallel, todo.serial) {
		for _, a := range slices.Concat(t.stages...) {
			if a.do != createInstance && a.do != setType {
				continue
			}
			i := a.instance
			regions[regionOf(i.zone)], kinds[[2]string{i.zone, i.machineType}], nodes[t.node] = true, true, ""
			if a.do == createInstance { // a type change keeps the boot disk
				images[i.image], nodes[t.node] = true, i.image
				if slices.Contains(p.cfg.Zones, i.zone) || t.replaces() {
					zones[i.zone] = append(zones[i.zone], t.node)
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
		for _, kind := range p.cfg.kinds(c, n.Name) {
			if err := checkDiskSupported(kind, m.MachineType); err != nil {
				f.found.add(nodeError{n.Name, err})
			}
		}
	}
	f.found = append(f.found, f.quota(todo)...)
	f.found.add(p.cfg.checkKey(plan{serial: todo.serial}))
	return f.found.join("not all machines can be changed as requested")
}
