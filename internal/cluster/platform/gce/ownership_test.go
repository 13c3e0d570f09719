// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// TestOwnership checks that ownership is stored in a disk label, which later applies neither remove nor report as drift.
func TestOwnership(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	p, cl := c.open(), modeltest.Cluster()
	ownership := func() *platform.Ownership {
		t.Helper()
		h, err := p.Ownership(t.Context(), cl.ID)
		if err != nil {
			t.Fatal(err)
		}
		return h
	}
	c.ensure(p, cl)
	if h := ownership(); h != nil {
		t.Errorf("cluster created without ownership: got %v, want nil", h)
	}
	for _, want := range []platform.Ownership{{OwnerID: "w", Protected: true, Unfinished: true, Revision: 1}, {OwnerID: "w2", Revision: 2}} {
		if err := p.SetOwnership(t.Context(), cl.ID, want); err != nil {
			t.Fatal(err)
		}
		c.ensure(p, cl)
		if d := cmp.Diff(&want, ownership()); d != "" {
			t.Errorf("(-want +got): %s", d)
		}
		if todo, err := p.Pending(t.Context(), cl); len(todo) > 0 || err != nil {
			t.Errorf("still to be done: %v, %v", todo, err)
		}
	}
	if err := p.Destroy(t.Context(), cl.ID, nil); err != nil {
		t.Fatal(err)
	}
	cl.Ownership = &platform.Ownership{OwnerID: "w3", Unfinished: true, Revision: 1}
	c.ensure(p, cl)
	if d := cmp.Diff(cl.Ownership, ownership()); d != "" {
		t.Errorf("new cluster (-want +got): %s", d)
	}
}
