// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestImageUses(t *testing.T) {
	const image = "projects/p/global/images/base-1"
	ofNode := map[string]string{LabelCluster: "id", LabelNode: "a"}
	machine := Instance{Name: "c-a", Labels: ofNode, Image: image}
	data := Disk{Name: "c-a-data-1", Labels: ofNode}
	address := Address{Name: "holdfast-c-a", Cluster: "id", Node: "a"}
	lostDisk := []ImageUse{{By: "the node of disk c-a-data-1, which has no machine"}}
	for name, tc := range map[string]struct {
		have Observed
		want []ImageUse
	}{
		"a whole node":              {Observed{Instances: []Instance{machine}, Disks: []Disk{data}, Reserved: []Address{address}}, []ImageUse{{"machine c-a", image}}},
		"a machine of another tool": {Observed{Disks: []Disk{{Name: "web", User: "web", SourceImage: image}}}, []ImageUse{{"machine web", image}}},
		"a detached boot disk":      {Observed{Disks: []Disk{{Name: "web", SourceImage: image}}}, []ImageUse{{"disk web", image}}},
		"unrelated resources":       {Observed{Instances: []Instance{{Name: "web"}}, Disks: []Disk{{Name: "logs"}}, Reserved: []Address{{Name: "vip"}}}, nil},
		"a lost server":             {Observed{Disks: []Disk{data}, Reserved: []Address{address}}, lostDisk},
		"without labels":            {Observed{Disks: []Disk{{Name: data.Name, Origin: Origin{ID: "id", Node: "a"}}}}, lostDisk},
		"a lost client node":        {Observed{Reserved: []Address{address}}, []ImageUse{{By: "the node of address holdfast-c-a, which has no machine"}}},
		"a namesake in another cluster": {
			Observed{Instances: []Instance{{Name: "d-a", Labels: With(ofNode, LabelCluster, "other")}}, Disks: []Disk{data}}, lostDisk},
		"a cluster that is being destroyed": {Observed{Disks: []Disk{{Name: data.Name, Labels: With(ofNode, LabelState, Destroying)}}, Reserved: []Address{address}}, nil},
		"a zone outage":                     {Observed{Unresponsive: []string{"z"}}, []ImageUse{{By: "zone z, which does not respond"}}},
	} {
		if diff := cmp.Diff(tc.want, tc.have.ImageUses()); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestRetain(t *testing.T) {
	old := Image{Project: "p", Name: "base-1", Family: "base", Status: "READY", Retired: true}
	next := Image{Project: "p", Name: "base-2", Family: "base", Status: "READY"}
	deprecated, alsoRetired, pending := old, next, next
	deprecated.Deprecated, alsoRetired.Retired, pending.Status = true, true, "PENDING"
	byName, byFamily, unknown := ImageUse{"m", old.Path()}, ImageUse{"f", old.FamilyPath()}, ImageUse{By: "u"}
	for name, tc := range map[string]struct {
		image, other Image
		uses         []ImageUse
		neededBy     string
		deprecate    bool
	}{
		"unused":                       {old, next, nil, "", false},
		"only others are used":         {old, next, []ImageUse{{"m", next.Path()}, {"n", "projects/q/global/images/base-1"}}, "", false},
		"used":                         {old, next, []ImageUse{byName, byName}, "m", true},
		"already deprecated":           {deprecated, next, []ImageUse{byName}, "m", false},
		"possibly used":                {old, next, []ImageUse{unknown}, "u", true},
		"the family has a successor":   {old, next, []ImageUse{byFamily}, "", false},
		"the last of a used family":    {old, Image{}, []ImageUse{byName, byFamily}, "f m", false},
		"the family is possibly used":  {old, Image{}, []ImageUse{unknown}, "u", false},
		"the last of an unused family": {old, Image{}, []ImageUse{byName}, "m", true},
		"the successor is retired":     {old, alsoRetired, []ImageUse{byFamily}, "f", false},
		"the successor is not ready":   {old, pending, []ImageUse{byFamily}, "f", false},
	} {
		got := Retain(tc.image, []Image{tc.image, tc.other}, tc.uses)
		if strings.Join(got.NeededBy, " ") != tc.neededBy || got.Deprecate != tc.deprecate {
			t.Errorf("%s: got %+v, want it needed by %q, and Deprecate %v", name, got, tc.neededBy, tc.deprecate)
		}
	}
}

// Each build of one content gets a valid name of its own, from which the content is recognized.
func TestNextImage(t *testing.T) {
	for _, name := range []string{"base", strings.Repeat("a", MaxSpecName)} {
		r := ImageSpec{Name: name, Source: "debian-12"}
		other := ImageSpec{Name: name, Source: "debian-13"}
		existing := []Image{{Name: other.Image()}}
		seen := map[string]bool{}
		for n := range 1100 {
			next := r.NextImage(existing)
			if seen[next] || !NamePattern.MatchString(next) || !r.Describes(next) || other.Describes(next) || (n == 0) != (next == r.Image()) {
				t.Fatalf("build %d is named %s", n+1, next)
			}
			seen[next] = true
			existing = append(existing[:1], Image{Name: next})
		}
	}
}
