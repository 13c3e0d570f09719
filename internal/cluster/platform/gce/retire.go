// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/compute"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// This file ends the life of an image:
//
//	owned ─▶ retired (a label) ─▶ deprecated, while something may need it ─▶ deleted
//
// The label is the only record, so any later run can take the remaining steps. model.Retain decides.

// Retire gives up an image if it still has the given build name and owner ID. Collect removes it.
func (b *Builder) Retire(ctx context.Context, recipe, image, ownerID string, progress func(string)) error {
	return b.retryConflicts(ctx, func() error {
		i, err := b.Find(ctx, image)
		switch {
		case err != nil || i == nil || i.Retired:
			return err
		case !i.BuiltAs(recipe) || i.OwnerID != ownerID:
			progress("image " + image + " is kept: it belongs to another resource")
			return nil
		}
		progress("retiring image " + image)
		return compute.WithAdvice("retire image "+image, b.client.LabelImage(ctx, *i, model.With(i.AllLabels, model.LabelState, model.Retired)))
	})
}

// Collect deletes the retired images with a build name that nothing needs, and deprecates the others, which it returns. An empty
// name selects all retired images of the project.
func (b *Builder) Collect(ctx context.Context, recipe string, progress func(string)) (kept []model.Retention, err error) {
	const cannot = "the project's images cannot be listed"
	retired, err := b.client.ListImages(ctx, fmt.Sprintf("labels.%s=%q", model.LabelState, model.Retired))
	retired = slices.DeleteFunc(retired, func(i model.Image) bool { return !i.Retired || (recipe != "" && i.SpecName != recipe) })
	if err != nil || len(retired) == 0 {
		return nil, compute.WithAdvice(cannot, err)
	}
	project, err := b.client.ListImages(ctx, "")
	if err != nil {
		return nil, compute.WithAdvice(cannot, err)
	}
	own, err := b.client.ImageUses(ctx)
	if err != nil {
		return nil, compute.WithAdvice("it is not known what uses image "+retired[0].Name, err)
	}
	foreign := map[string][]model.ImageUse{} // by project
	var failed model.Problems
	for _, i := range retired {
		uses := own
		for _, other := range i.UsedIn {
			if _, searched := foreign[other]; !searched {
				foreign[other] = b.usesIn(ctx, other)
			}
			uses = slices.Concat(uses, foreign[other])
		}
		decision := model.Retain(i, project, uses)
		if len(decision.NeededBy) > 0 {
			kept = append(kept, decision)
		}
		failed.Add(b.retryConflicts(ctx, func() error { return b.enact(ctx, i, decision, progress) }))
	}
	return kept, failed.Join("not all retired images could be deprecated or deleted")
}

// usesIn returns the uses of images in another project. A project that cannot be searched may use any image.
func (b *Builder) usesIn(ctx context.Context, project string) []model.ImageUse {
	client := b.client.In(project)
	defer client.Close()
	uses, err := client.ImageUses(ctx)
	if err != nil {
		return []model.ImageUse{{By: "project " + project + ", which cannot be searched (" + compute.Brief(err) + ")"}}
	}
	for k := range uses {
		uses[k].By = "project " + project + ": " + uses[k].By
	}
	return uses
}

// enact carries out the decision about an image, unless another image has taken its name or it has gained a project.
func (b *Builder) enact(ctx context.Context, i model.Image, decision model.Retention, progress func(string)) error {
	if len(decision.NeededBy) > 0 && !decision.Deprecate {
		return nil
	}
	now, err := b.Find(ctx, i.Name)
	if err != nil || now == nil || !now.Retired || now.OwnerID != i.OwnerID || !slices.Equal(now.UsedIn, i.UsedIn) {
		return err
	}
	if decision.Deprecate {
		progress("deprecating image " + i.Name + ", which may be needed by " + decision.NeededBy[0])
		return compute.WithAdvice("deprecate image "+i.Name, b.client.DeprecateImage(ctx, i.Name))
	}
	progress("deleting image " + i.Name)
	return compute.WithAdvice("delete image "+i.Name, b.client.DeleteImage(ctx, i.Name))
}

// noteImageUse records that an action may end the last use of a retired image. A new machine may do so too, because a node
// without a machine keeps every image.
func (p *Platform) noteImageUse(a model.Action) {
	createsFromOwn := a.Do == model.CreateInstance && model.ProjectOf(a.Instance.Image) == p.cfg.Project
	if a.Do == model.DeleteInstance || createsFromOwn {
		p.usesChanged.Store(true)
	}
}

// collectImages deletes the retired images whose last machine this run has deleted. The cluster is complete without that, and its
// credentials need no access to images, so a failure is only reported. The next run or holdfast_image then deletes them.
func (p *Platform) collectImages(ctx context.Context) {
	if !p.usesChanged.Swap(false) {
		return
	}
	_, err := p.Builder().Collect(ctx, "", func(line string) { p.progress.Step("%s", line) })
	if err != nil && !errors.Is(err, context.Canceled) {
		p.progress.Step("retired images were not removed: %v", err)
	}
}
