// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package build_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

func TestSumFollowsTheFile(t *testing.T) {
	dir := t.TempDir()
	old, recent := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	for _, step := range []struct {
		why, file, content string
		modified           time.Time
	}{
		{"first", "a", "one", old},
		{"unchanged", "a", "one", old},
		{"another size", "a", "three", old},
		{"another modification time", "a", "seven", old.Add(time.Second)},
		{"another file", "b", "eight", old.Add(time.Second)},
		{"just written", "b", "forty", recent},
		{"rewritten within one tick of the clock", "b", "fifty", recent},
	} {
		path := filepath.Join(dir, step.file)
		if err := os.WriteFile(path, []byte(step.content), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, step.modified, step.modified); err != nil {
			t.Fatal(err)
		}
		if got, want := build.Sum(path), fmt.Sprintf("%x", sha256.Sum256([]byte(step.content))); got != want {
			t.Errorf("%s: got %s, want %s", step.why, got, want)
		}
	}
	if got := build.Sum(filepath.Join(dir, "missing")); got != "" {
		t.Errorf("a missing file has the sum %s", got)
	}
}
