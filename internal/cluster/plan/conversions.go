// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// conversions returns the sorted names of the nodes whose log is not stored in the configured backend.
func conversions(want spec.Cluster, known map[string]Known) []string {
	var names []string
	for _, name := range want.Names() {
		if is := known[name].Backend; is != "" && is != want.Nodes[name].LogStore.Backend {
			names = append(names, name)
		}
	}
	return names
}

// Converts reports whether applying want converts any log to another backend.
func Converts(want spec.Cluster, known map[string]Known) bool {
	return len(conversions(want, known)) > 0
}

// degraded refuses a backend change while a server is down or its disk is stalled, because the conversion would stop a
// second server. A conversion that is pending from an earlier apply is not refused: the apply starts the stopped
// engines, and converts the log once they serve.
func degraded(old, want spec.Cluster, known map[string]Known) *problem.Error {
	names := slices.DeleteFunc(conversions(want, known), func(name string) bool {
		return old.Nodes[name].LogStore.Backend == want.Nodes[name].LogStore.Backend
	})
	if len(names) == 0 {
		return nil
	}
	for _, name := range want.Names() {
		if on := known[name].Stalled; len(on) > 0 {
			return &problem.Error{Field: "raft_logstore.backend", What: "A data disk is stalled",
				Why:  fmt.Sprintf("the data disk of %s hangs or fails (%s): no log can be converted until it recovers", name, strings.Join(on, ", ")),
				Next: "Check that disk, and plan again when `holdfast status` shows that it responds. This step changed nothing."}
		}
	}
	down := slices.DeleteFunc(stopped(want, known), func(name string) bool {
		return known[name].Soaking && slices.Contains(names, name) // this reverts the conversion after which it has failed
	})
	if len(down) == 0 {
		return nil
	}
	return &problem.Error{Field: "raft_logstore.backend", What: "The cluster is degraded",
		Why:  fmt.Sprintf("the engine of %s is not running, and the log of %s would be converted: no other server may stop", strings.Join(down, ", "), strings.Join(names, ", ")),
		Next: "Apply without the backend change first, which starts stopped engines. This step changed nothing."}
}

// stopped returns the voters that hold data but whose engine is not running.
func stopped(want spec.Cluster, known map[string]Known) []string {
	var down []string
	for _, name := range want.Names() {
		if k, seen := known[name]; seen && want.Nodes[name].Voter && !k.Running && k.HoldsData {
			down = append(down, name)
		}
	}
	return down
}
