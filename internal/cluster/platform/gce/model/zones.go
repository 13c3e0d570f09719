// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// During a zone outage, listings contain the other zones and name the unreachable one. A cluster without resources in
// that zone is unaffected. Resources in that zone are not assumed to be deleted: they are left unchanged and reported.

// ErrZoneUnresponsive means that a zone does not respond.
var ErrZoneUnresponsive = problem.NoAnswer("its zone does not respond")

// reservedZone returns the zone recorded in a node's address reservation, or the empty string.
func (o Observed) reservedZone(node string) string {
	for _, a := range o.Reserved {
		if a.Node == node {
			return a.Zone
		}
	}
	return ""
}

// hides reports whether a node's resources may be in an unresponsive zone. zone is the node's wanted zone, and known is
// true if the node was created before.
func (o Observed) hides(node, zone string, known bool) bool {
	if is := o.reservedZone(node); is != "" {
		return slices.Contains(o.Unresponsive, is)
	}
	if slices.Contains(o.Unresponsive, zone) {
		return true
	}
	there := o.Node(node)
	return known && len(o.Unresponsive) > 0 && len(there.Instances)+len(there.Disks) == 0
}

// Hidden returns the wanted nodes that may be in an unresponsive zone.
func (o Observed) Hidden(want Wanted) []WantedNode {
	return slices.DeleteFunc(slices.Clone(want.Nodes), func(n WantedNode) bool { return !o.hides(n.Name, n.Instance.Zone, n.Known) })
}

// HiddenError returns an error for the hidden nodes, or nil if the list is empty.
func HiddenError(nodes []WantedNode) error {
	var all Problems
	for _, n := range nodes {
		all.Add(platform.NodeError{Node: n.Name, Err: &problem.Cause{What: "it was not changed", Err: fmt.Errorf("%w: %s", ErrZoneUnresponsive, n.Instance.Zone),
			Next: "Apply again when https://status.cloud.google.com reports that the zone has recovered."}})
	}
	return all.Join("not all nodes could be inspected")
}

// CheckComplete returns an error if some resources of the cluster or node may be in an unresponsive zone. The parameter
// what is that error's summary. If every visible node has a reservation, hidden nodes are assumed to have one too, so the
// reservations show which zones matter.
func (o Observed) CheckComplete(what string) error {
	if len(o.Unresponsive) == 0 {
		return nil
	}
	var in []string
	for _, a := range o.Reserved {
		if slices.Contains(o.Unresponsive, a.Zone) {
			in = append(in, "node "+a.Node+" in "+a.Zone)
		}
	}
	sure := len(o.Reserved) > 0
	for _, d := range o.Disks {
		sure = sure && o.reservedZone(d.Node()) != ""
	}
	switch {
	case len(in) > 0:
		slices.Sort(in)
	case sure:
		return nil
	default:
		in = append(in, "its possible resources in "+strings.Join(o.Unresponsive, ", "))
	}
	return &problem.Cause{What: what, Err: fmt.Errorf("%w: %s", ErrZoneUnresponsive, strings.Join(in, ", ")), Next: "Try again when the zone responds. This step changed nothing."}
}
