// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// TestWithoutDisk checks which blank machines are awaited, and then refused, because their nodes may have voted.
func TestWithoutDisk(t *testing.T) {
	disk := func(node string) answer { return answer{inspection: inspection{disk: &claim{one, node}}} }
	blank, withSpec := said("-"), said("one/a*")
	withSpec.servers = []string{"a", "b"}
	ephemeral := platform.Node{Known: true, Stores: []platform.Device{{AllowEphemeral: true}}}
	for name, tc := range map[string]struct {
		node    platform.Node
		a, b, c answer
		want    string
	}{
		"a new cluster":                      {platform.Node{}, blank, blank, blank, ""},
		"an interrupted creation":            {platform.Node{}, said("one/a"), blank, blank, ""},
		"all replaced, with their disks":     {platform.Node{Known: true}, disk("a"), disk("b"), disk("c"), ""},
		"all replaced, no disk attached yet": {platform.Node{Known: true}, blank, blank, blank, "abc"},
		"no state, and one disk":             {platform.Node{}, disk("a"), blank, blank, "bc"},
		"no state, and a node that joins":    {platform.Node{}, withSpec, disk("b"), blank, ""},
		"one persistent disk is blank":       {platform.Node{Known: true}, disk("a"), disk("b"), blank, "c"},
		"its store is declared lost":         {platform.Node{Known: true, ReplacesStore: true}, disk("a"), disk("b"), blank, ""},
		"one ephemeral disk is blank":        {ephemeral, said("one/a"), said("one/b"), blank, ""},
		"two ephemeral disks are blank":      {ephemeral, said("one/a"), blank, blank, "bc"},
		"the majority is of another cluster": {ephemeral, said("two/a"), said("two/b"), blank, "c"},
	} {
		c := platform.Cluster{Name: one.Name, ID: one.ID}
		for _, node := range []string{"a", "b", "c"} {
			tc.node.Name, tc.node.Voter = node, true
			c.Nodes = append(c.Nodes, tc.node)
		}
		if got := strings.Join(answers{"a": tc.a, "b": tc.b, "c": tc.c}.withoutDisk(c), ""); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

// Clones may share the machine ID, and containers share the boot ID.
func TestFingerprint(t *testing.T) {
	seen := map[string]bool{}
	for _, f := range []inspection{{machine: "m1", boot: "b1"}, {machine: "m1", boot: "b2"}, {machine: "m2", boot: "b1"}} {
		got, err := answer{inspection: f}.fingerprint()
		if err != nil || seen[got] {
			t.Errorf("machine %s, boot %s: got %q, %v; want a new value", f.machine, f.boot, got, err)
		}
		seen[got] = true
	}
	if got, err := (answer{inspection: inspection{machine: "m1"}}).fingerprint(); err == nil {
		t.Errorf("a machine without a boot ID has the fingerprint %q", got)
	}
}
