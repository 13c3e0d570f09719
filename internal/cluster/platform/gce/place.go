// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"context"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/compute"
)

// placed returns a platform in which every node of c has a zone, and the nodes whose zone is uncertain.
func (p *Platform) placed(ctx context.Context, c platform.Cluster) (at *Platform, unsure []string, err error) {
	if !p.cfg.LeavesOpen(c) {
		return p, nil, nil
	}
	have, err := p.client.Observe(ctx, p.cfg)
	if err != nil {
		return nil, nil, compute.WithAdvice("the project cannot be inspected", err)
	}
	zones, unsure := p.cfg.Locate(c, have.Of(c.ID))
	at = &Platform{site: p.site, cfg: p.cfg, hasMachines: p.hasMachines, progress: p.progress}
	at.cfg.Nodes = map[string]Node{}
	for name, n := range p.cfg.Nodes {
		n.Zone = cmp.Or(n.Zone, zones[name])
		at.cfg.Nodes[name] = n
	}
	return at, unsure, at.cfg.Validate() // disk names can collide once nodes share a zone
}

// Places implements platform.Placer.
func (p *Platform) Places(ctx context.Context, c platform.Cluster) (map[string]string, error) {
	if err := p.checkCluster(c); err != nil {
		return nil, err
	}
	at, unsure, err := p.placed(ctx, c)
	if err != nil {
		return nil, err
	}
	zones := map[string]string{}
	for _, n := range c.Nodes {
		if !slices.Contains(unsure, n.Name) {
			zones[n.Name] = at.cfg.Nodes[n.Name].Zone
		}
	}
	return zones, nil
}
