// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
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
	return hex.EncodeToString(sum[:])[:FingerprintLength]
}

// FingerprintLength is the length of the hash that ends an image's name.
const FingerprintLength = 10

// MaxSpecName is the longest name for which image names need no truncation.
const MaxSpecName = MaxName - 1 - FingerprintLength

// Image returns the name of the image, which changes with the fingerprint. A newer image in the source family or
// another holdfast binary does not change it; use a trigger for that.
func (r ImageSpec) Image() string { return r.Name + "-" + r.fingerprint() }

var errSpecName = fmt.Errorf("not a valid name: up to %d lower-case letters, digits and hyphens, starting with a letter and not ending with a hyphen", MaxSpecName)

// Validate checks the specification without calling the API, and returns all problems together.
func (r ImageSpec) Validate() error {
	var all Problems
	wrong := func(field, value string, err error) {
		all.Add(&problem.Cause{What: fmt.Sprintf("%s %q cannot be used", field, value), Err: err, Next: "Use another one."})
	}
	if !NamePattern.MatchString(r.Name) || len(r.Name) > MaxSpecName {
		wrong("the image's name", r.Name, errSpecName)
	}
	if machines.Images(r.Source, "project") == nil {
		wrong("source image", r.Source, errPath)
	}
	if r.Family != "" && !NamePattern.MatchString(r.Family) {
		wrong("family", r.Family, ErrName)
	}
	for _, k := range slices.Sorted(maps.Keys(r.Labels)) {
		if strings.HasPrefix(k, "holdfast-") {
			wrong("label", k, errReserved)
		} else if !keyRE().MatchString(k) || !valueRE().MatchString(r.Labels[k]) {
			wrong("label", k, errLabel)
		}
	}
	return all.Join("the image cannot be created as configured")
}

// These labels are set on an image. Its build machine and boot disk also have LabelImage.
const (
	LabelImage = "holdfast-image" // the configured name, without the fingerprint
	// LabelBake records who owns an image. It is a random ID, set by the resource that last built or adopted the image,
	// and required to delete it.
	LabelBake = "holdfast-bake"
)

// Image is an image in the project.
type Image struct {
	Name     string
	SpecName string // value of LabelImage
	OwnerID  string // value of LabelBake
	Family   string
	Labels   map[string]string // without Holdfast's and Google's labels
	SizeGB   int64
	// Source is the base image, and Binary is the SHA-256 of the installed holdfast binary. Both are read from the
	// description.
	Source, Binary string

	Status           string // PENDING, READY, FAILED, DELETING
	LabelFingerprint string // fingerprint of the labels
	AllLabels        map[string]string
}

// BuiltAs reports whether Holdfast built the image under the given name.
func (i Image) BuiltAs(recipe string) bool { return i.SpecName == recipe && i.OwnerID != "" }

// LabelsFor returns the image's labels for the given owner ID.
func (r ImageSpec) LabelsFor(ownerID string) map[string]string {
	return With(r.Labels, LabelImage, r.Name, LabelBake, ownerID)
}
