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
	"strconv"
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

	// Location is the region or multi-region that stores the image. The default is the multi-region of the build machine.
	Location string

	// The remaining fields can be changed without rebuilding the image.
	Family string
	Labels map[string]string
	UsedIn []string // other projects whose machines may need the image
}

// fingerprint returns a hash of the fields that determine the image's content.
func (r ImageSpec) fingerprint() string {
	b, err := json.Marshal(map[string]any{"version": 1, "source": r.Source, "size_gb": r.SizeGB, "steps": agentapi.WithoutLocalPaths(r.Steps), "triggers": r.Triggers})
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

// Image returns the name of the first build, which changes with the fingerprint. A newer image in the source family or
// another holdfast binary does not change it; use a trigger for that.
func (r ImageSpec) Image() string { return r.Name + "-" + r.fingerprint() }

// rebuildPrefix starts the names of further builds with the same content, which end with their number.
func (r ImageSpec) rebuildPrefix() string {
	return FitName(r.Name, MaxSpecName-len("-99999")) + "-" + r.fingerprint() + "-"
}

// buildNumber returns which build of r an image is, counted from 1. It returns 0 for an image with other content.
func (r ImageSpec) buildNumber(image string) int {
	if image == r.Image() {
		return 1
	}
	digits, ok := strings.CutPrefix(image, r.rebuildPrefix())
	n, err := strconv.Atoi(digits)
	if !ok || err != nil {
		return 0
	}
	return n
}

// Describes reports whether the named image is a build of r.
func (r ImageSpec) Describes(image string) bool { return r.buildNumber(image) > 0 }

// NextImage returns the name of the next build. Earlier builds keep their names, because machines may still need them.
func (r ImageSpec) NextImage(existing []Image) string {
	last := 0
	for _, i := range existing {
		last = max(last, r.buildNumber(i.Name))
	}
	if last == 0 {
		return r.Image()
	}
	return r.rebuildPrefix() + strconv.Itoa(last+1)
}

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
		} else if !keyRE.MatchString(k) || !valueRE.MatchString(r.Labels[k]) {
			wrong("label", k, errLabel)
		}
	}
	return all.Join("the image cannot be created as configured")
}

// These labels are set on an image. Its build machine and boot disk also have LabelImage.
const (
	LabelImage = "holdfast-image" // the configured name, without the fingerprint
	// LabelBake records who owns an image. It is a random ID, set by the resource that built the image, and required to
	// retire it.
	LabelBake = "holdfast-bake"
	// LabelUsedIn, followed by a digest, names another project that uses the image.
	LabelUsedIn = "holdfast-used-in-"

	// Retired is the LabelState of an image that its owner has given up; see retired.go.
	Retired = "retired"
	// Unfinished is the LabelState of an image until the last call of its build. No state records such an image.
	Unfinished = "unfinished"
)

// Image is an image in the project.
type Image struct {
	Project  string
	Name     string
	SpecName string // value of LabelImage
	OwnerID  string // value of LabelBake
	Family   string
	Labels   map[string]string // without Holdfast's and Google's labels
	SizeGB   int64
	// Source is the base image, and Binary is the SHA-256 of the installed holdfast binary. Both are read from the
	// description.
	Source, Binary string
	Location       string
	UsedIn         []string // values of LabelUsedIn, sorted

	Unfinished bool
	Retired    bool // Holdfast has built it, and its owner has given it up
	Deprecated bool // by anyone; obsolete images count too

	Status           string // PENDING, READY, FAILED, DELETING
	LabelFingerprint string // fingerprint of the labels
	AllLabels        map[string]string
}

// BuiltAs reports whether Holdfast built the image under the given name.
func (i Image) BuiltAs(recipe string) bool { return i.SpecName == recipe && i.OwnerID != "" }

// Path returns the API path of the image.
func (i Image) Path() string { return "projects/" + i.Project + "/global/images/" + i.Name }

// FamilyPath returns the API path of the image's family.
func (i Image) FamilyPath() string {
	return "projects/" + i.Project + "/global/images/family/" + i.Family
}

// LabelsFor returns the labels that r gives an image. The image keeps its owner, its retirement, and the projects that use it.
func (r ImageSpec) LabelsFor(i Image) map[string]string {
	labels := With(r.Labels, LabelImage, r.Name, LabelBake, i.OwnerID)
	if i.Retired {
		labels[LabelState] = Retired
	}
	return WithUsedIn(labels, slices.Concat(r.UsedIn, i.UsedIn)...)
}

// WithUsedIn returns a copy of an image's labels that also names the projects.
func WithUsedIn(labels map[string]string, projects ...string) map[string]string {
	out := With(labels)
	for _, p := range projects {
		out[LabelUsedIn+keyDigest(p)] = toLabel.Replace(p)
	}
	return out
}

// FamilyUsers returns the other projects that use an image of r's family. They may name the family, and then use the next build too.
func (r ImageSpec) FamilyUsers(existing []Image) (projects []string) {
	for _, i := range existing {
		if r.Family != "" && i.Family == r.Family {
			projects = append(projects, i.UsedIn...)
		}
	}
	return projects
}

// ForeignImages returns the nodes' private images in other projects, sorted and spelled as configured.
func (c Config) ForeignImages() (images []string) {
	for _, n := range c.Nodes {
		paths := machines.Images(n.Image, c.Project)
		if len(paths) > 0 && ProjectOf(paths[0]) != c.Project && !isPublicImage(paths[0]) {
			images = append(images, n.Image)
		}
	}
	slices.Sort(images)
	return slices.Compact(images)
}
