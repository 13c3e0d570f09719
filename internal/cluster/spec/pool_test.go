// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec_test

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// A released configuration may use the pools' key for its own purposes.
func TestOnlyAPoolMarksItsNodes(t *testing.T) {
	machines := map[string]platform.Machine{"a": {Address: "127.0.0.1"}}
	for pool, want := range map[*spec.Pool]string{nil: "", {Name: "web"}: "web"} {
		d := spec.Cluster{Pool: pool, Nodes: map[string]spec.Node{"a": {Client: true}}}
		d.Options.NodeMeta = map[string]string{platform.PoolKey: "web"}
		s, ok := d.NodeSpec("id", "a", machines)
		if got := spec.PoolOf(s); !ok || got != want {
			t.Errorf("the node belongs to the pool %q, want %q", got, want)
		}
	}
}
