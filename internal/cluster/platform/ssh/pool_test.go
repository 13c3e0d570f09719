// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package ssh

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// Node a was created by the pool, and has no spec yet. Node b has moved to it.
func TestOnlyItsPoolChangesNode(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	bin, _ := build(t, "1")
	base := cluster(bin)
	of := func(pool, node string) platform.Cluster {
		c := base
		c.Pool = pool
		c.Nodes = []platform.Node{{Name: node, Client: true}}
		return c
	}
	ensure(t, w.p, of("web", "a"))
	ensure(t, w.p, of("", "b"))
	w.machines[1].put(t, stateDir+"/spec.json", strings.Replace(specOf(base, "b"), `"node":`, `"node_meta":{"holdfast-pool":"web@`+base.ID+`"},"node":`, 1))
	if got := w.machines[0].record(t).Version; got != recordVersion {
		t.Errorf("the record has version %d", got)
	}
	for i, node := range []string{"a", "b"} {
		if seen, err := w.p.Observe(within(t)); seen[node].Pool != "web" {
			t.Errorf("%s is in the pool %q: %v", node, seen[node].Pool, err)
		}
		other := of("db", node)
		_, err := w.p.Ensure(within(t), other, nil)
		wantError(t, err, platform.ErrOtherPool)
		wantError(t, w.p.nodes[node].claim(within(t), recordFor(other, other.Nodes[0], nil)), platform.ErrOtherPool)
		wantError(t, w.p.Remove(within(t), base.ID, "", node, nil), platform.ErrOtherPool)
		if err := w.p.Remove(within(t), base.ID, "web", node, nil); err != nil {
			t.Fatal(err)
		}
		wantFiles(t, w.machines[i])
	}
}
