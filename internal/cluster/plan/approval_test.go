// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

func TestAllows(t *testing.T) {
	restart := func(node string, reasons ...string) Operation {
		return Restart{Node: node, Reasons: reasons}.Operation()
	}
	convert := Restart{Node: "a", Log: "boltdb", Convert: "wal"}.Operation()
	stop, replace := StopOperation(platform.Stop{Node: "a"}), StopOperation(platform.Stop{Node: "a", Replaces: true})
	setSpec := Operation{Kind: KindSpec, Node: "a"}
	create := Operation{Kind: KindPlatform, Node: "a", Effect: EffectCreate}
	for _, tc := range []struct {
		name             string
		approved, needed Operation
		want             bool
	}{
		{"the same restart", restart("a", "binary"), restart("a", "binary"), true},
		{"a restart with one more reason", restart("a", "binary"), restart("a", "unit", "binary"), true},
		{"a restart for another reason", restart("a", "binary"), restart("a", "unit"), false},
		{"a restart of another node", restart("a", "binary"), restart("b", "binary"), false},
		{"a restart for a spec change", setSpec, restart("a", "binary"), false},
		{"a conversion for a restart", restart("a", "raft_logstore.backend"), convert, false},
		{"a restart for a conversion", convert, restart("a", "raft_logstore.backend"), true},
		{"a restart of a node that did not respond", Operation{Kind: KindStartAgent, Node: "a"}, restart("a", "unit"), true},
		{"a stop for a restart", restart("a", "binary"), stop, false},
		{"a stop for a replacement", replace, stop, true},
		{"a replacement for a stop", stop, replace, false},
		{"a new machine for a spec change", setSpec, create, false},
		{"a new machine after a wait", Operation{Kind: KindPlatform, Node: "a"}, create, true},
		{"a new store for a restart", restart("a", "binary"), Replaces("a"), false},
		{"a start", setSpec, StartsEngine("b"), true},
	} {
		if got := (Operations{tc.approved}).Allows(tc.needed); got != tc.want {
			t.Errorf("%s: allowed is %t", tc.name, got)
		}
	}
}
