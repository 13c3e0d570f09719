// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// platformLines returns the lines of the attribute pending for the steps of a location's platform.
func platformLines(l spec.Location, steps []platform.Step) []string {
	all := []string{}
	for _, s := range steps {
		all = append(all, plan.PlatformPrefix(l)+s.Text)
	}
	return all
}

// with is the node with what the platform would do to its machine, which comes before what its agent would. It
// takes the place of what was pending of that kind before.
func (n effectiveNode) with(would []string) effectiveNode {
	own := slices.DeleteFunc(slices.Clone(n.Pending), func(l string) bool {
		return strings.HasPrefix(l, plan.CloudPrefix) || strings.HasPrefix(l, plan.LocalPrefix)
	})
	n.Pending = slices.Concat(would, own)
	return n
}

// upgraded is the node with the program that it would get, where it runs another one. Of one that does not answer,
// what was last seen stays.
func (n effectiveNode) upgraded(now observe.Node, program string) effectiveNode {
	if !now.Reachable() {
		return n
	}
	n.Pending = slices.DeleteFunc(slices.Clone(n.Pending), plan.IsUpgrade)
	if line := plan.Upgrade(now.Status, program); line != "" {
		n.Pending = append([]string{line}, n.Pending...)
	}
	n.Pending = nonNil(n.Pending)
	return n
}

// program is the SHA-256 sum of what the nodes of a cluster should run; empty where that is not known.
func (r *Resource) program(d spec.Cluster) string {
	path, err := r.env.FindBinary(d.Binary)
	if err != nil {
		return "" // of a missing one the plan says so
	}
	return build.Sum(path)
}
