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

// While a zone is out, Google shows what is in the others, and says which one does not answer. That is no matter for a cluster
// with nothing in it. What a cluster has there is not known to be gone: it is left as it is, and told.

// errUnseen is a zone that does not answer.
var errUnseen = problem.NoAnswer("its zone does not respond")

// silentIn is the zone of a part of a list, where the API could not look at it.
func silentIn(scope string, w *computepb.Warning) []string {
	if code := w.GetCode(); code != "UNREACHABLE" && code != "PARTIAL_SUCCESS" {
		return nil
	}
	return []string{last(scope)}
}

// silentOf are the zones that the answer to a list names as unreachable.
func silentOf(answer any) []string {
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

// place is the zone that a node of a cluster is known to be in; "" is not known.
func (o observed) place(node string) string {
	for _, a := range o.reserved {
		if a.node == node {
			return a.zone
		}
	}
	return ""
}

// hides tells whether what there is of a node may be in a zone that does not answer. zone is where it is to be, known says
// that it was made before.
func (o observed) hides(node, zone string, known bool) bool {
	if is := o.place(node); is != "" {
		return slices.Contains(o.silent, is)
	}
	if slices.Contains(o.silent, zone) {
		return true
	}
	there := o.node(node)
	return known && len(o.silent) > 0 && len(there.instances)+len(there.disks) == 0
}

// hidden are the nodes of what should be there that cannot be seen.
func (o observed) hidden(want wanted) []wantedNode {
	return slices.DeleteFunc(slices.Clone(want.nodes), func(n wantedNode) bool { return !o.hides(n.name, n.instance.zone, n.known) })
}

// unseen is the error of nodes that cannot be seen, nil where there is none.
func unseen(nodes []wantedNode) error {
	var all problems
	for _, n := range nodes {
		all.add(nodeError{n.name, &problem.Cause{What: "it was not changed", Err: fmt.Errorf("%w: %s", errUnseen, n.instance.zone),
			Next: "Apply again when https://status.cloud.google.com reports that the zone has recovered."}})
	}
	return all.join("not all nodes could be inspected")
}

// complete is the error of what cannot be done with a cluster, or a node, of which a part may be in a zone that does not
// answer. Where every node that is seen has a reservation, so does one that is not.
func (o observed) complete(what string) error {
	if len(o.silent) == 0 {
		return nil
	}
	var in []string
	for _, a := range o.reserved {
		if slices.Contains(o.silent, a.zone) {
			in = append(in, "node "+a.node+" in "+a.zone)
		}
	}
	sure := len(o.reserved) > 0
	for _, d := range o.disks {
		sure = sure && o.place(d.node()) != ""
	}
	switch {
	case len(in) > 0:
		slices.Sort(in)
	case sure:
		return nil
	default:
		in = append(in, "its possible resources in "+strings.Join(o.silent, ", "))
	}
	return &problem.Cause{What: what, Err: fmt.Errorf("%w: %s", errUnseen, strings.Join(in, ", ")), Next: "Try again when the zone responds. Nothing was changed."}
}
