// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"path/filepath"
	"slices"
	"testing"
)

// A new directory is durable only once its parent is synced.
func TestChangedDirs(t *testing.T) {
	root := t.TempDir()
	a, b := filepath.Join(root, "a"), filepath.Join(root, "a", "b")
	for dir, want := range map[string][]string{root: {root}, a: {a, root}, b: {b, a, root}, ".": {"."}} {
		if got := changedDirs(dir); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", dir, got, want)
		}
	}
	if err := syncDir(root); err != nil {
		t.Error(err)
	}
}
