// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// TestDeletedFirst has one letter for each server.
func TestDeletedFirst(t *testing.T) {
	for name, tc := range map[string]struct {
		old, want                                      string
		unknown, down, nonVoters, ephemeral, uncreated string
		silent, newIDs, disks, members                 string
		withoutIDs                                     bool
		refusal                                        string
	}{
		"exchange one":                   {old: "abc", want: "abd", unknown: "d"},
		"exchange the dead one":          {old: "abc", want: "abd", unknown: "d", down: "c"},
		"exchange one, another is down":  {old: "abc", want: "abd", unknown: "d", down: "a", refusal: "quorum"},
		"exchange two":                   {old: "abc", want: "ade", unknown: "de", refusal: "quorum"},
		"exchange two without IDs":       {old: "abc", want: "ade", unknown: "de", withoutIDs: true, refusal: "quorum"},
		"rename the only node":           {old: "a", want: "b", unknown: "b", refusal: "quorum"},
		"five to three":                  {old: "abcde", want: "abc"},
		"three to one":                   {old: "abc", want: "a", refusal: "quorum"},
		"three to one after a demotion":  {old: "abc", want: "a", nonVoters: "bc"},
		"three to one on fixed machines": {old: "abc", want: "a", withoutIDs: true},
		"give up a failed growth":        {old: "abc", want: "a", down: "bc", uncreated: "bc"},
		"replace one":                    {old: "abc", want: "abc", unknown: "a"},
		"replace the dead one":           {old: "abc", want: "abc", unknown: "a", down: "a"},
		"replace one, another is down":   {old: "abc", want: "abc", unknown: "a", down: "b", refusal: "quorum"},
		"replace one and remove one":     {old: "abc", want: "ab", unknown: "a", refusal: "quorum"},
		"replace two":                    {old: "abc", want: "abc", unknown: "ab", refusal: "quorum"},
		"replace two dead ones":          {old: "abc", want: "abc", unknown: "ab", down: "abc", silent: "ab"},
		"replace two with silent agents": {old: "abc", want: "abc", unknown: "ab", down: "ab", silent: "ab", refusal: "quorum"},
		"start two silent agents":        {old: "abc", want: "abc", down: "ab", silent: "ab"},
		"replace one of two":             {old: "ab", want: "ab", unknown: "a"},
		"replace two unobserved":         {old: "abc", want: "abc", unknown: "ab", down: "abc", silent: "abc", refusal: "quorum"},
		"replace two by known IDs":       {old: "abc", want: "abc", newIDs: "ab", refusal: "quorum"},
		"two were replaced":              {old: "abc", want: "abc", newIDs: "ab", down: "abc", silent: "ab"},
		"replace one disk":               {old: "abc", want: "abc", disks: "a"},
		"replace two disks":              {old: "abc", want: "abc", disks: "ab", refusal: "data"},
		"replace all with their disks":   {old: "abc", want: "abc", unknown: "abc", disks: "abc", refusal: "data"},
		"remove the survivor":            {old: "abc", want: "ab", down: "abc", silent: "ab", refusal: "data"},
		"remove two after a recovery":    {old: "abc", want: "c", down: "ab", silent: "ab", members: "c"},
		"remove two with silent agents":  {old: "abc", want: "c", down: "ab", silent: "ab", members: "a b c", refusal: "quorum"},
		"remove two without evidence":    {old: "abc", want: "c", down: "ab", silent: "ab", refusal: "quorum"},
		"replace all":                    {old: "abc", want: "abc", unknown: "abc"},
		"replace one ephemeral":          {old: "abc", want: "abc", unknown: "a", ephemeral: "abc"},
		"replace all ephemeral":          {old: "abc", want: "abc", unknown: "abc", ephemeral: "abc", refusal: "data"},
	} {
		cluster := func(names string) spec.Cluster {
			d := spec.Cluster{Nodes: map[string]spec.Node{}, Location: spec.Location{Machines: map[string]spec.Machine{}}}
			for n := range strings.SplitSeq(names, "") {
				store := platform.Device{AllowEphemeral: strings.Contains(tc.ephemeral, n)}
				d.Nodes[n] = spec.Node{Voter: !strings.Contains(tc.nonVoters, n), Stores: []platform.Device{store}}
				m := spec.Machine{Address: n}
				if !tc.withoutIDs {
					m.InstanceID = n
				}
				d.Location.Machines[n] = m
			}
			return d
		}
		u := Update{Old: cluster(tc.old), Want: cluster(tc.want), Recorded: &Baseline{Nodes: map[string]NodeBaseline{}}, Known: map[string]Known{}}
		u.Ready = slices.DeleteFunc(u.Old.Names(), func(n string) bool { return strings.Contains(tc.down, n) })
		for _, n := range u.Old.Names() {
			u.Recorded.Nodes[n] = NodeBaseline{Responds: !strings.Contains(tc.silent, n)}
			if strings.Contains(tc.newIDs, n) {
				u.Want.Location.Machines[n] = spec.Machine{Address: n, InstanceID: "new-" + n}
			}
			if strings.Contains(tc.disks, n) {
				u.Unknown = append(u.Unknown, "nodes."+n+".stores.0.match.ebs_volume_id")
			}
			if !strings.Contains(tc.uncreated, n) {
				u.Known[n] = Known{HoldsData: true}
			}
		}
		for n := range strings.SplitSeq(tc.unknown, "") {
			u.Unknown = append(u.Unknown, "nodes."+n+".instance_id")
		}
		var members []string
		if tc.members != "" && u.NeedsMembers() {
			members = strings.Fields(tc.members)
		}
		p := u.checkDeletedFirst(members)
		if (p == nil) != (tc.refusal == "") || (p != nil && !strings.Contains(p.What, tc.refusal)) {
			t.Errorf("%s: got %v, want a refusal with %q", name, p, tc.refusal)
		}
	}
}
