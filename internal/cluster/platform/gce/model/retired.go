// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"cmp"
	"maps"
	"slices"
)

// An image whose resource is destroyed or replaced is retired: it gets a label that allows any later run to delete it. This
// file decides when that is safe. It needs no record of the image's users, so it also protects the machines of other states
// and other tools.

// ImageUse is something that may need an image.
type ImageUse struct {
	By string // such as "machine orders-a"
	// Image is the path of an image or a family. It is empty if the image is not known, so that it may be any.
	Image string
}

// ImageUses returns the uses by all machines and disks of a project.
//
// A lost machine takes its boot disk along, and with it the record of its image. Its node still has data disks or a reserved
// address, and counts as a use of every image until it has a machine again. So does a zone that does not respond.
func (o Observed) ImageUses() (all []ImageUse) {
	type node struct{ cluster, name string }
	nodeOf := func(labels map[string]string, from Origin) node {
		return node{cmp.Or(labels[LabelCluster], from.ID), cmp.Or(labels[LabelNode], from.Node)}
	}
	lost := map[node]string{} // what remains of each
	for _, a := range o.Reserved {
		lost[node{a.Cluster, a.Node}] = "address " + a.Name
	}
	for _, d := range o.Disks {
		lost[nodeOf(d.Labels, d.Origin)] = "disk " + d.Name
		if d.SourceImage != "" {
			all = append(all, ImageUse{By: bootDiskUser(d), Image: d.SourceImage})
		}
	}
	for _, i := range o.Instances {
		delete(lost, nodeOf(i.Labels, i.Origin))
		if i.Image != "" {
			all = append(all, ImageUse{By: "machine " + i.Name, Image: i.Image})
		}
	}
	destroying := o.DestroyingIDs()
	maps.DeleteFunc(lost, func(n node, _ string) bool { return n.cluster == "" || slices.Contains(destroying, n.cluster) })
	for _, part := range slices.Sorted(maps.Values(lost)) {
		all = append(all, ImageUse{By: "the node of " + part + ", which has no machine"})
	}
	for _, zone := range o.Unresponsive {
		all = append(all, ImageUse{By: "zone " + zone + ", which does not respond"})
	}
	return all
}

func bootDiskUser(d Disk) string {
	if d.User != "" {
		return "machine " + d.User
	}
	return "disk " + d.Name
}

// Retention is the decision about a retired image.
type Retention struct {
	Image string // name
	// NeededBy lists, sorted, what may need the image. If it is empty, the image may be deleted.
	NeededBy []string
	// Deprecate is set if the image is kept, and has yet to be deprecated.
	Deprecate bool
}

// Retain decides about a retired image. project has all images of its project.
//
// A family resolves to no deprecated image. The last image of a family therefore stays as it is while anything names the
// family, which could otherwise create no machine.
func Retain(i Image, project []Image, uses []ImageUse) Retention {
	succeeds := func(other Image) bool {
		return other.Family == i.Family && other.Status == "READY" && !other.Deprecated && !other.Retired
	}
	isLast := i.Family != "" && !i.Deprecated && !slices.ContainsFunc(project, succeeds)
	r := Retention{Image: i.Name}
	servesFamily := false
	for _, u := range uses {
		unknown := u.Image == ""
		byFamily := isLast && (unknown || u.Image == i.FamilyPath())
		if unknown || byFamily || u.Image == i.Path() {
			r.NeededBy = append(r.NeededBy, u.By)
		}
		servesFamily = servesFamily || byFamily
	}
	r.NeededBy = slices.Compact(slices.Sorted(slices.Values(r.NeededBy)))
	r.Deprecate = len(r.NeededBy) > 0 && !i.Deprecated && !servesFamily
	return r
}
