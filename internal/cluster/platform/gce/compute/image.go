// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package compute

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	computeapi "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// These prefixes mark the lines of an image's description that ImageOf parses.
const (
	lineSource = "source: "
	lineBinary = "holdfast binary: sha256:"
)

// imageDescription returns the description of an image, which records its source and the hash of its binary.
func imageDescription(i model.Image) string {
	return "Baked by holdfast_image, with agent and engine.\n" + lineSource + i.Source + "\n" + lineBinary + i.Binary
}

// ImageOf converts the API's form of an image.
func ImageOf(row *computepb.Image) model.Image {
	i := model.Image{Project: model.ProjectOf(row.GetSelfLink()), Name: row.GetName(), Family: row.GetFamily(), Labels: map[string]string{}, SizeGB: row.GetDiskSizeGb(),
		Status: row.GetStatus(), LabelFingerprint: row.GetLabelFingerprint(), AllLabels: row.GetLabels()}
	for k, v := range row.GetLabels() {
		switch {
		case k == model.LabelImage:
			i.SpecName = v
		case k == model.LabelBake:
			i.OwnerID = v
		case k == model.LabelState: // see below
		case strings.HasPrefix(k, model.LabelUsedIn):
			i.UsedIn = append(i.UsedIn, model.FromLabel.Replace(v))
		case !model.IsGoogleLabel(k):
			i.Labels[k] = v
		}
	}
	slices.Sort(i.UsedIn)
	i.Retired = i.SpecName != "" && i.OwnerID != "" && i.AllLabels[model.LabelState] == model.Retired
	i.Unfinished = i.AllLabels[model.LabelState] == model.Unfinished
	state := row.GetDeprecated().GetState()
	i.Deprecated = state != "" && state != "ACTIVE"
	if locations := row.GetStorageLocations(); len(locations) > 0 {
		i.Location = locations[0]
	}
	for line := range strings.Lines(row.GetDescription()) {
		line = strings.TrimSpace(line)
		if rest, ok := strings.CutPrefix(line, lineSource); ok {
			i.Source = rest
		}
		if rest, ok := strings.CutPrefix(line, lineBinary); ok {
			i.Binary = rest
		}
	}
	return i
}

// FindImage returns the named image, or nil if it does not exist.
func (c *Client) FindImage(ctx context.Context, name string) (*model.Image, error) {
	row, err := c.GetImage(ctx, "global/images/"+name)
	switch {
	case errors.Is(err, model.ErrNotFound):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return new(ImageOf(row)), nil
}

// ListImages returns the project's images that match a filter.
func (c *Client) ListImages(ctx context.Context, filter string) (images []model.Image, err error) {
	rows, err := all(ctx, c, "images.list", c.project, func(ctx context.Context) func() (*computepb.Image, error) {
		return c.images.List(ctx, &computepb.ListImagesRequest{Project: c.project, Filter: &filter}, noRetry).Next
	})
	for _, row := range rows {
		images = append(images, ImageOf(row))
	}
	return images, err
}

// InsertImage creates the image i of r from a machine's boot disk, which has the machine's name. The image has the disk's key,
// and is labeled as unfinished.
func (c *Client) InsertImage(ctx context.Context, r model.ImageSpec, i model.Image, from model.Instance) error {
	row := &computepb.Image{Name: &i.Name, SourceDisk: new(c.zonal(from.Zone, "disks", from.Name)), Description: new(imageDescription(i)),
		Labels: model.With(r.LabelsFor(i), model.LabelState, model.Unfinished), ImageEncryptionKey: keyRow(from.BootKey)}
	if r.Family != "" {
		row.Family = &r.Family
	}
	if r.Location != "" {
		row.StorageLocations = []string{r.Location}
	}
	return c.Mutate(ctx, "images.insert", i.Name, func(ctx context.Context, id *string) (*computeapi.Operation, error) {
		return c.images.Insert(ctx, &computepb.InsertImageRequest{Project: c.project, RequestId: id, ImageResource: row})
	})
}

// LabelImage sets an image's labels. The call has no request ID, so a retry after a lost response fails with a
// conflict. In that case the image is read to check whether the labels were set.
func (c *Client) LabelImage(ctx context.Context, i model.Image, labels map[string]string) error {
	labels = model.WithGoogleLabels(labels, i.AllLabels)
	err := c.Mutate(ctx, "images.setLabels", i.Name, func(ctx context.Context, _ *string) (*computeapi.Operation, error) {
		return c.images.SetLabels(ctx, &computepb.SetLabelsImageRequest{Project: c.project, Resource: i.Name,
			GlobalSetLabelsRequestResource: &computepb.GlobalSetLabelsRequest{LabelFingerprint: &i.LabelFingerprint, Labels: labels}})
	})
	if errors.Is(err, model.ErrConflict) {
		if is, lookErr := c.FindImage(ctx, i.Name); lookErr == nil && is != nil && maps.Equal(is.AllLabels, labels) {
			return nil
		}
	}
	return err
}

// SetImageFamily moves an image to a family.
func (c *Client) SetImageFamily(ctx context.Context, image, family string) error {
	return c.Mutate(ctx, "images.patch", image, func(ctx context.Context, id *string) (*computeapi.Operation, error) {
		return c.images.Patch(ctx, &computepb.PatchImageRequest{Project: c.project, Image: image, RequestId: id, ImageResource: &computepb.Image{Family: &family}})
	})
}

// DeprecateImage removes an image from the resolution of its family. Machines can still be created from it by name. An image that
// no longer exists is not an error.
func (c *Client) DeprecateImage(ctx context.Context, name string) error {
	return ignoreNotFound(c.Mutate(ctx, "images.deprecate", name, func(ctx context.Context, id *string) (*computeapi.Operation, error) {
		return c.images.Deprecate(ctx, &computepb.DeprecateImageRequest{Project: c.project, Image: name, RequestId: id,
			DeprecationStatusResource: &computepb.DeprecationStatus{State: new("DEPRECATED")}})
	}))
}

// DeleteImage deletes an image. An image that no longer exists is not an error.
func (c *Client) DeleteImage(ctx context.Context, name string) error {
	return ignoreNotFound(c.Mutate(ctx, "images.delete", name, func(ctx context.Context, id *string) (*computeapi.Operation, error) {
		return c.images.Delete(ctx, &computepb.DeleteImageRequest{Project: c.project, Image: name, RequestId: id})
	}))
}
