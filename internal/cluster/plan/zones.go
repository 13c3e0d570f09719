// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// votersIn returns the sorted voters of a Compute Engine cluster, by zone.
func votersIn(c spec.Cluster) map[string][]string {
	out := map[string][]string{}
	for _, name := range c.Names() {
		if c.Cloud != nil && c.Nodes[name].Voter {
			zone := c.Cloud.Nodes[name].Zone
			out[zone] = append(out[zone], name)
		}
	}
	return out
}

// OneZone returns a warning if a cluster of three or more voters would not survive the loss of one zone. It returns nil
// if the zones are unknown.
func OneZone(want spec.Cluster) *problem.Error {
	zones := votersIn(want)
	voters := 0
	for _, names := range zones {
		voters += len(names)
	}
	var fatal []string
	for _, zone := range slices.Sorted(maps.Keys(zones)) {
		if names := zones[zone]; zone != "" && voters-len(names) <= voters/2 {
			fatal = append(fatal, fmt.Sprintf("%s has %d of %d voters (%s)", zone, len(names), voters, strings.Join(names, ", ")))
		}
	}
	if voters < 3 || len(fatal) == 0 {
		return nil
	}
	return &problem.Error{What: "The loss of one zone stops the cluster", Why: strings.Join(fatal, "\n") + "\nWithout them, the other voters are not a majority.",
		Next: "Spread the voters over three zones or more. The zone of an existing node cannot be changed: add nodes in other zones, then remove some of these."}
}

// CheckZones returns an error if the zone of a new node cannot be determined. The apply could otherwise create the node in
// one zone while an interrupted apply has left parts of it in another.
func CheckZones(old, want spec.Cluster) *problem.Error {
	names := slices.DeleteFunc(want.Unplaced(), func(name string) bool { _, there := old.Nodes[name]; return there })
	if len(names) == 0 {
		return nil
	}
	return &problem.Error{Field: "gce.zones", What: "The zones of new nodes cannot be determined",
		Why:  "these nodes specify no zone, and Compute Engine, or a zone in which they may already exist, does not respond: " + strings.Join(names, ", "),
		Next: "Plan again when https://status.cloud.google.com reports that it has recovered, or set the zone of each: nodes." + names[0] + ".zone. This step changed nothing."}
}

// zoneNotice returns the warning of OneZone, but only if the voters or their zones change.
func zoneNotice(old, want spec.Cluster) *problem.Error {
	if maps.EqualFunc(votersIn(old), votersIn(want), slices.Equal[[]string]) {
		return nil
	}
	return OneZone(want)
}
