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

// platformLines formats a platform's steps as lines of the "pending" attribute.
func platformLines(l spec.Location, steps []platform.Step) []string {
	all := []string{}
	for _, s := range steps {
		all = append(all, plan.PlatformPrefix(l)+s.Text)
	}
	return all
}

// withPlatformSteps returns n with its pending platform steps replaced by would. Platform steps come before the agent's operations.
func (n effectiveNode) withPlatformSteps(would []string) effectiveNode {
	own := slices.DeleteFunc(slices.Clone(n.Pending), func(l string) bool {
		return strings.HasPrefix(l, plan.CloudPrefix) || strings.HasPrefix(l, plan.LocalPrefix)
	})
	n.Pending = slices.Concat(would, own)
	return n
}

// upgraded returns n with a pending upgrade if the node runs a binary whose SHA-256 sum is not program. An unreachable
// node is returned unchanged.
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

// binarySum returns the SHA-256 sum of the binary that the nodes should run, or "" if it is unknown.
func (r *Resource) binarySum(d spec.Cluster) string {
	path, err := r.env.FindBinary(d.Binary)
	if err != nil {
		return "" // the plan reports a missing binary
	}
	return build.Sum(path)
}
