// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// A record of 0.1.0 has no owner until one is set.
func TestOwnership(t *testing.T) {
	dir := t.TempDir()
	l := &Local{dir: dir}
	old := golden()
	old.Destroying = false
	if err := l.save(old); err != nil {
		t.Fatal(err)
	}
	if h, err := l.Ownership(t.Context(), old.ID); h != nil || err != nil {
		t.Fatalf("%v %v", h, err)
	}
	want := platform.Ownership{OwnerID: "w", Protected: true, Revision: 1}
	if err := l.SetOwnership(t.Context(), "another id", want); err == nil {
		t.Error("setting the owner with another cluster's ID succeeded")
	}
	if err := l.SetOwnership(t.Context(), old.ID, want); err != nil {
		t.Fatal(err)
	}
	got, err := l.Ownership(t.Context(), old.ID)
	if d := cmp.Diff(&want, got); d != "" || err != nil {
		t.Errorf("%v, (-want +got): %s", err, d)
	}
	b, err := os.ReadFile(l.recordPath())
	if err != nil || !strings.Contains(string(b), `"version": 4`) {
		t.Errorf("%v:\n%s", err, b)
	}
}
