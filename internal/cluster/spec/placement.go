// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// unmatchedPreference returns an error if no voter is in the preferred locality. A voter whose zone is not chosen yet may be.
func unmatchedPreference(d Cluster) *problem.Error {
	policy := d.Options.LeaderPlacement
	if policy.PreferredLocality == "" {
		return nil
	}
	var found []string
	for _, name := range d.Servers() {
		if !d.Nodes[name].Voter {
			continue
		}
		locality := cmp.Or(d.Nodes[name].Locality, d.ZoneLocality(name))
		if policy.Prefers(locality) || locality == "" && d.Cloud != nil {
			return nil
		}
		found = append(found, name+": "+cmp.Or(locality, "none"))
	}
	return &problem.Error{Field: "leader_placement.preferred_locality", What: "No voter is in the preferred locality",
		Why:  fmt.Sprintf("leader_placement.preferred_locality = %q matches the locality of no voter (%s)", policy.PreferredLocality, strings.Join(found, "; ")),
		Next: "Use KEY=VALUE pairs from the locality of a voter, or set locality in nodes."}
}

// LocalityOfZone returns the locality of a Compute Engine zone, or "" if it is not the name of one.
func LocalityOfZone(zone string) string {
	i := strings.LastIndexByte(zone, '-')
	if i < 0 {
		return ""
	}
	return "region=" + zone[:i] + ",zone=" + zone
}
