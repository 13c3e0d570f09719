// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	compute "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// ImageSpec specifies an image's name and content. Only one resource per project may use a given name, because a build
// deletes the temporary machine of any other build with that name.
type ImageSpec struct {
	Name   string // prefix of the image names
	Source string // path of the base image or image family
	// SizeGB is the size of the build machine's boot disk, and thus of the image. Zero means the size of the source.
	SizeGB int64
	Steps  []agentapi.Step
	// Triggers are not stored in the image. Changing one forces a new image.
	Triggers map[string]string

	// Family and Labels can be changed without rebuilding the image.
	Family string
	Labels map[string]string
}

// fingerprint returns a hash of the fields that determine the image's content.
func (r ImageSpec) fingerprint() string {
	b, err := json.Marshal(map[string]any{"version": 1, "source": r.Source, "size_gb": r.SizeGB, "steps": r.Steps, "triggers": r.Triggers})
	if err != nil {
		panic(fmt.Sprintf("encode strings and numbers as JSON: %v", err)) // all values can be encoded
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])[:fingerprintLength]
}

const fingerprintLength = 10

// maxSpecName is the longest name for which image names need no truncation.
const maxSpecName = maxName - 1 - fingerprintLength

// Image returns the name of the image, which changes with the fingerprint. A newer image in the source family or
// another holdfast binary does not change it; use a trigger for that.
func (r ImageSpec) Image() string { return r.Name + "-" + r.fingerprint() }

var errSpecName = fmt.Errorf("not a valid name: up to %d lower-case letters, digits and hyphens, starting with a letter and not ending with a hyphen", maxSpecName)

func (r ImageSpec) validate() error {
	var all problems
	wrong := func(field, value string, err error) {
		all.add(&problem.Cause{What: fmt.Sprintf("%s %q cannot be used", field, value), Err: err, Next: "Use another one."})
	}
	if !nameRE.MatchString(r.Name) || len(r.Name) > maxSpecName {
		wrong("the image's name", r.Name, errSpecName)
	}
	if !imageRE.MatchString(r.Source) {
		wrong("source image", r.Source, errPath)
	}
	if r.Family != "" && !nameRE.MatchString(r.Family) {
		wrong("family", r.Family, errName)
	}
	for _, k := range slices.Sorted(maps.Keys(r.Labels)) {
		if strings.HasPrefix(k, "holdfast-") {
			wrong("label", k, errReserved)
		} else if !keyRE.MatchString(k) || !valueRE.MatchString(r.Labels[k]) {
			wrong("label", k+"="+r.Labels[k], errLabel)
		}
	}
	return all.join("the image cannot be created as configured")
}

// These labels are set on an image. Its build machine and boot disk also have labelImage.
const (
	labelImage = "holdfast-image" // the configured name, without the fingerprint
	// labelBake records who owns an image. It is a random ID, set by the resource that last built or adopted the image,
	// and required to delete it.
	labelBake = "holdfast-bake"
)

// Image is an image in the project.
type Image struct {
	Name     string
	SpecName string // value of labelImage
	OwnerID  string // value of labelBake
	Family   string
	Labels   map[string]string // without Holdfast's and Google's labels
	SizeGB   int64
	// Source is the base image, and Binary is the SHA-256 of the installed holdfast binary. Both are read from the
	// description.
	Source, Binary string

	status string // PENDING, READY, FAILED, DELETING
	print  string // fingerprint of the labels
	all    map[string]string
}

// ours reports whether Holdfast built the image under the given name.
func (i Image) ours(recipe string) bool { return i.SpecName == recipe && i.OwnerID != "" }

// These prefixes mark the lines of an image's description that imageOf parses.
const (
	lineSource = "source: "
	lineBinary = "holdfast binary: sha256:"
)

func describe(source, binary string) string {
	return "Baked by holdfast_image, with agent and engine.\n" + lineSource + source + "\n" + lineBinary + binary
}

func imageOf(row *computepb.Image) Image {
	i := Image{Name: row.GetName(), Family: row.GetFamily(), Labels: map[string]string{}, SizeGB: row.GetDiskSizeGb(),
		status: row.GetStatus(), print: row.GetLabelFingerprint(), all: row.GetLabels()}
	for k, v := range row.GetLabels() {
		switch {
		case k == labelImage:
			i.SpecName = v
		case k == labelBake:
			i.OwnerID = v
		case !isGoogleLabel(k):
			i.Labels[k] = v
		}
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

// labelled returns the image's labels for the given owner ID.
func (r ImageSpec) labelled(hold string) map[string]string {
	return with(r.Labels, labelImage, r.Name, labelBake, hold)
}

// findImage returns the named image, or nil if it does not exist.
func (c *client) findImage(ctx context.Context, name string) (*Image, error) {
	row, err := c.getImage(ctx, "global/images/"+name)
	switch {
	case errors.Is(err, ErrNotFound):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return new(imageOf(row)), nil
}

func (c *client) insertImage(ctx context.Context, r ImageSpec, zone, disk, hold, description string) error {
	row := &computepb.Image{Name: new(r.Image()), SourceDisk: new(c.zonal(zone, "disks", disk)), Labels: r.labelled(hold), Description: &description}
	if r.Family != "" {
		row.Family = &r.Family
	}
	return c.mutate(ctx, "images.insert", r.Image(), func(ctx context.Context, id *string) (*compute.Operation, error) {
		return c.images.Insert(ctx, &computepb.InsertImageRequest{Project: c.project, RequestId: id, ImageResource: row})
	})
}

// labelImage sets an image's labels. The call has no request ID, so a retry after a lost response fails with a
// conflict. In that case the image is read to check whether the labels were set.
func (c *client) labelImage(ctx context.Context, i Image, labels map[string]string) error {
	labels = withGoogleLabels(labels, i.all)
	err := c.mutate(ctx, "images.setLabels", i.Name, func(ctx context.Context, _ *string) (*compute.Operation, error) {
		return c.images.SetLabels(ctx, &computepb.SetLabelsImageRequest{Project: c.project, Resource: i.Name,
			GlobalSetLabelsRequestResource: &computepb.GlobalSetLabelsRequest{LabelFingerprint: &i.print, Labels: labels}})
	})
	if errors.Is(err, ErrConflict) {
		if is, lookErr := c.findImage(ctx, i.Name); lookErr == nil && is != nil && maps.Equal(is.all, labels) {
			return nil
		}
	}
	return err
}

func (c *client) setFamily(ctx context.Context, image, family string) error {
	return c.mutate(ctx, "images.patch", image, func(ctx context.Context, id *string) (*compute.Operation, error) {
		return c.images.Patch(ctx, &computepb.PatchImageRequest{Project: c.project, Image: image, RequestId: id, ImageResource: &computepb.Image{Family: &family}})
	})
}

func (c *client) deleteImage(ctx context.Context, name string) error {
	return ignoreNotFound(c.mutate(ctx, "images.delete", name, func(ctx context.Context, id *string) (*compute.Operation, error) {
		return c.images.Delete(ctx, &computepb.DeleteImageRequest{Project: c.project, Image: name, RequestId: id})
	}))
}
