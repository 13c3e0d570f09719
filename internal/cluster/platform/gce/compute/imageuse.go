// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package compute

import (
	"context"

	computeapi "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// ImageUses returns everything in the project that may need an image, regardless of its owner.
func (c *Client) ImageUses(ctx context.Context) ([]model.ImageUse, error) {
	l, err := c.List(ctx, "")
	if err != nil {
		return nil, err
	}
	reserved, allowed, err := c.ListAddresses(ctx)
	if err != nil {
		return nil, err
	}
	uses, err := c.templateUses(ctx)
	if err != nil {
		return nil, err
	}
	if !allowed {
		uses = append(uses, model.ImageUse{By: "a lost client node, which cannot be ruled out without compute.addresses.list"})
	}
	have := model.Observed{Instances: l.Instances, Disks: l.Disks, Reserved: reserved, Unresponsive: l.Unresponsive}
	return append(have.ImageUses(), uses...), nil
}

// templateUses returns the images that global and regional instance templates name.
func (c *Client) templateUses(ctx context.Context) (uses []model.ImageUse, err error) {
	pairs, err := all(ctx, c, "instanceTemplates.aggregatedList", c.project, func(ctx context.Context) func() (computeapi.InstanceTemplatesScopedListPair, error) {
		return c.instanceTemplates.AggregatedList(ctx, &computepb.AggregatedListInstanceTemplatesRequest{Project: c.project}, noRetry).Next
	})
	for _, p := range pairs {
		for _, scope := range unreachableScope(p.Key, p.Value.GetWarning()) {
			uses = append(uses, model.ImageUse{By: "the instance templates of " + scope + ", which cannot be listed"})
		}
		for _, t := range p.Value.GetInstanceTemplates() {
			for _, d := range t.GetProperties().GetDisks() {
				for _, path := range machines.Images(d.GetInitializeParams().GetSourceImage(), c.project) {
					uses = append(uses, model.ImageUse{By: "instance template " + t.GetName(), Image: path})
				}
			}
		}
	}
	return uses, err
}
