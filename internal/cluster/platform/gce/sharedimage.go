// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/compute"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/iam"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Google does not record which projects use an image. A cluster that boots a holdfast_image of another project therefore labels the
// image with its own project, which Builder.Collect then searches too.

// unclaimedImages returns the images of the configured nodes that need that label and lack it. It omits those that cannot be
// read, which Preflight reports if a machine needs them.
func (p *Platform) unclaimedImages(ctx context.Context) (all []model.Image) {
	for _, image := range p.cfg.ForeignImages() {
		row, err := p.client.GetImage(ctx, image)
		if err != nil {
			continue
		}
		if i := compute.ImageOf(row); i.OwnerID != "" && !slices.Contains(i.UsedIn, p.cfg.Project) {
			all = append(all, i)
		}
	}
	return all
}

// claimImages labels the unclaimed images. A failure must not prevent the repair of a cluster, so it is only reported. Every later
// plan warns of the image.
func (p *Platform) claimImages(ctx context.Context) {
	for _, i := range p.unclaimedImages(ctx) {
		client := p.client.In(i.Project)
		if err := client.LabelImage(ctx, i, model.WithUsedIn(i.AllLabels, p.cfg.Project)); err != nil {
			p.progress.Step("the use of image %s was not recorded: %s", i.Path(), compute.Brief(err))
		}
		client.Close()
	}
}

// imageNotices warns of the images that stay unclaimed. begins is set if the apply changes a resource, and thus calls claimImages.
func (p *Platform) imageNotices(ctx context.Context, begins bool) (all []problem.Error) {
	for _, i := range p.unclaimedImages(ctx) {
		if begins {
			missing, err := p.client.MissingPermissions(ctx, i.Path(), iam.Of("images.setLabels"))
			if err == nil && len(missing) == 0 {
				continue
			}
		}
		all = append(all, problem.Error{Field: "gce.image", What: "The image can be deleted while the machines need it",
			Why: i.Path() + " does not record that project " + p.cfg.Project + " uses it, so a rebuild would delete it",
			Next: "Add " + p.cfg.Project + " to used_in_projects of its holdfast_image. With compute.images.setLabels on the image, " +
				"the next apply that changes a machine records that automatically."})
	}
	return all
}
