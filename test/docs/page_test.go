// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package docs

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/page"
)

const root = "../.."

// guide returns the path of a guide.
func guide(name string) string { return "docs/guides/" + name + ".md" }

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// A ref identifies a block by its page and by a text that no other block of that page contains.
type ref struct{ page, text string }

func (r ref) find(t *testing.T) page.Block {
	t.Helper()
	found := slices.DeleteFunc(page.Blocks(readFile(t, filepath.Join(root, r.page))), func(b page.Block) bool { return !strings.Contains(b.Text, r.text) })
	if len(found) != 1 {
		t.Fatalf("%s has %d blocks that contain %q, want 1", r.page, len(found), r.text)
	}
	return found[0]
}
