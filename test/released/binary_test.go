// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs && long

package released

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// binary returns the path of the release's holdfast binary, which it builds once into bin/released. It skips the test if the
// clone lacks the commit.
func (r release) binary(t *testing.T) string {
	t.Helper()
	top, err := filepath.Abs(filepath.Join("..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	cached := filepath.Join(top, "bin", "released", r.commit)
	if _, err := os.Stat(cached); err == nil {
		return cached
	}
	if err := exec.CommandContext(t.Context(), "git", "cat-file", "-e", r.commit).Run(); err != nil {
		t.Skipf("requires a clone that has %s (commit %s): run git fetch --unshallow", r.version, r.commit)
	}
	run := func(dir, name string, args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("building %s: %v: %v\n%s", r.version, cmd, err, out)
		}
	}
	source := t.TempDir()
	run(top, "git", "archive", "--output="+filepath.Join(source, "source.tar"), r.commit)
	run(source, "tar", "-xf", "source.tar")
	// An interrupted build must not leave a partial binary under the final name.
	unfinished := fmt.Sprint(cached, ".", os.Getpid())
	run(source, "go", "build", "-trimpath", "-buildvcs=false", "-o", unfinished, "./cmd/holdfast")
	if err := os.Rename(unfinished, cached); err != nil {
		t.Fatal(err)
	}
	return cached
}
