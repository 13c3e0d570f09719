// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A plan shows the hash of an upload, and no other value. Its local path is no change.
func TestDiffOfUploads(t *testing.T) {
	a, b := strings.Repeat("a", 64), strings.Repeat("b", 64)
	spec := func(path, sum string) *Spec {
		return &Spec{Provision: []Step{
			{Name: "f", SHA256: sum, File: &FileStep{Path: "/f", Source: path}},
			{Name: "s", SHA256: a, Shell: &ShellStep{Scripts: []string{path}, Env: map[string]string{"sha256": sum}}},
		}}
	}
	from := spec("here", a)
	want := []Change{{Attribute: "provision.f.sha256", From: a, To: b}, {Attribute: "provision.s.shell.env.sha256", From: Hidden, To: Hidden}}
	if diff := cmp.Diff(want, Diff(from, spec("there", b))); diff != "" {
		t.Error(diff)
	}
	if from.Provision[0].File.Source != "here" {
		t.Error("Diff has changed its argument")
	}
}
