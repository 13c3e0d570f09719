// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// A plan warns if the loss of one zone would stop the cluster, both at creation and when the voters change.
func TestOneZone(t *testing.T) {
	in := func(zones ...string) spec.Cluster {
		c := spec.Cluster{Nodes: map[string]spec.Node{}, Cloud: &machines.Cluster{Nodes: map[string]machines.Node{}}}
		for i, zone := range zones {
			name := fmt.Sprintf("n%d", i)
			place, silent := strings.CutSuffix(zone, " without a vote")
			c.Nodes[name], c.Cloud.Nodes[name] = spec.Node{Voter: !silent}, machines.Node{Zone: place}
		}
		return c
	}
	for _, tc := range []struct {
		zones []string
		told  string // expected warning; "" for none
	}{
		{[]string{"a", "b", "c"}, ""},
		{[]string{"a", "a", "b"}, "a has 2 of 3 voters (n0, n1)"},
		{[]string{"a", "a", "b", "b", "c"}, ""},
		{[]string{"a", "a", "b", "b"}, "b has 2 of 4 voters (n2, n3)"},
		{[]string{"a", "b", "c", "a without a vote", "a without a vote"}, ""},
		{[]string{"a"}, ""}, // a single voter tolerates no failure in any layout
	} {
		p := OneZone(in(tc.zones...))
		if (p == nil) != (tc.told == "") || p != nil && !strings.Contains(p.Why, tc.told) {
			t.Errorf("%v: %v, want %q", tc.zones, p, tc.told)
		}
	}
	if p := OneZone(spec.Cluster{Nodes: in("a", "a", "a").Nodes}); p != nil {
		t.Errorf("without zones: %v", p)
	}
	if p := zoneNotice(in("a", "a", "a"), in("a", "a", "a")); p != nil {
		t.Errorf("nothing changes: %v", p)
	}
	if zoneNotice(in("a", "b", "c"), in("a", "b", "c", "a", "a")) == nil {
		t.Error("no warning about two more voters in one zone")
	}
}

// A plan either shows the zone of each new node that has none configured, or is refused. Existing nodes are ignored.
func TestCheckZones(t *testing.T) {
	d := spec.Cluster{Nodes: map[string]spec.Node{"a": {Voter: true}, "b": {Client: true}}, Cloud: &machines.Cluster{Zones: []string{"x", "y"}, Nodes: map[string]machines.Node{"a": {}, "b": {}}}}
	for _, tc := range []struct {
		old   spec.Cluster
		zones map[string]string
		told  string // expected suffix of the error; "" for none
	}{
		{told: ": a, b"},
		{zones: map[string]string{"a": "x"}, told: ": b"},
		{old: d, zones: map[string]string{"a": "x"}},
		{zones: map[string]string{"a": "x", "b": "y"}},
	} {
		p := CheckZones(tc.old, d.WithZones(tc.zones))
		if (p == nil) != (tc.told == "") || p != nil && !strings.HasSuffix(p.Why, tc.told) {
			t.Errorf("%v: %v, want %q", tc.zones, p, tc.told)
		}
	}
	want := []string{"node a: create in x, with the log in ", "node b: create in y, as a client"}
	if got := ForNew(d.WithZones(map[string]string{"a": "x", "b": "y"})).Lines(); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
	if zone := d.Cloud.Nodes["a"].Zone; zone != "" {
		t.Errorf("the configuration was changed: %q", zone)
	}
	d.Cloud.Zones = nil
	if got := ForNew(d.WithZones(map[string]string{"a": "x", "b": "y"})).Lines()[1]; got != "node b: create, as a client" {
		t.Errorf("with every zone configured: got %q", got)
	}
}
