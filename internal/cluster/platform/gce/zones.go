// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"fmt"
	"slices"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// During a zone outage, listings contain the other zones and name the unreachable one. A cluster without resources in
// that zone is unaffected. Resources in that zone are not assumed to be deleted: they are left unchanged and reported.

// errZoneUnresponsive means that a zone does not respond.
var errZoneUnresponsive = problem.NoAnswer("its zone does not respond")

// unreachableScope returns the zone of one scope of an aggregated list, if its warning marks the zone as unreachable.
func unreachableScope(scope string, w *computepb.Warning) []string {
	if code := w.GetCode(); code != "UNREACHABLE" && code != "PARTIAL_SUCCESS" {
		return nil
	}
	return []string{last(scope)}
}

// unreachableZones returns the zones that a list response names as unreachable.
func unreachableZones(answer any) []string {
	list, ok := answer.(interface{ GetUnreachables() []string })
	if m, message := answer.(protoreflect.ProtoMessage); !ok || !message || !m.ProtoReflect().IsValid() {
		return nil
	}
	var out []string
	for _, scope := range list.GetUnreachables() {
		out = append(out, last(scope))
	}
	return out
}

// reservedZone returns the zone recorded in a node's address reservation, or the empty string.
func (o observed) reservedZone(node string) string {
	for _, a := range o.reserved {
		if a.node == node {
			return a.zone
		}
	}
	return ""
}

// hides reports whether a node's resources may be in an unresponsive zone. zone is the node's wanted zone, and known is
// true if the node was created before.
func (o observed) hides(node, zone string, known bool) bool {
	if is := o.reservedZone(node); is != "" {
		return slices.Contains(o.unresponsive, is)
	}
	if slices.Contains(o.unresponsive, zone) {
		return true
	}
	there := o.node(node)
	return known && len(o.unresponsive) > 0 && len(there.instances)+len(there.disks) == 0
}

// hidden returns the wanted nodes that may be in an unresponsive zone.
func (o observed) hidden(want wanted) []wantedNode {
	return slices.DeleteFunc(slices.Clone(want.nodes), func(n wantedNode) bool { return !o.hides(n.name, n.instance.zone, n.known) })
}

// unseen returns an error for the hidden nodes, or nil if the list is empty.
func unseen(nodes []wantedNode) error {
	var all problems
	for _, n := range nodes {
		all.add(nodeError{n.name, &problem.Cause{What: "it was not changed", Err: fmt.Errorf("%w: %s", errZoneUnresponsive, n.instance.zone),
			Next: "Apply again when https://status.cloud.google.com reports that the zone has recovered."}})
	}
	return all.join("not all nodes could be inspected")
}

// checkComplete returns an error with the summary what if some resources of the cluster or node may be in an unresponsive
// zone. If every visible node has a reservation, hidden nodes are assumed to have one too, so the reservations show
// which zones matter.
func (o observed) checkComplete(what string) error {
	if len(o.unresponsive) == 0 {
		return nil
	}
	var in []string
	for _, a := range o.reserved {
		if slices.Contains(o.unresponsive, a.zone) {
			in = append(in, "node "+a.node+" in "+a.zone)
		}
	}
	sure := len(o.reserved) > 0
	for _, d := range o.disks {
		sure = sure && o.reservedZone(d.node()) != ""
	}
	switch {
	case len(in) > 0:
		slices.Sort(in)
	case sure:
		return nil
	default:
		in = append(in, "its possible resources in "+strings.Join(o.unresponsive, ", "))
	}
	return &problem.Cause{What: what, Err: fmt.Errorf("%w: %s", errZoneUnresponsive, strings.Join(in, ", ")), Next: "Try again when the zone responds. Nothing was changed."}
}
