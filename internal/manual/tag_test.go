// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// fakeGo runs the test binary in place of go run, so that nothing is compiled.
const fakeGo = `#!/bin/sh
[ "$1 $3 $4" = "-C run ./internal/manual" ] && cd "$2" && shift 4 && exec "$MANUAL" "$@"
`

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "pin" { // called by fakeGo
		main()
		return
	}
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A clone is a temporary repository with the sample pages.
type clone struct {
	t   *testing.T
	dir string
	env []string
}

func newClone(t *testing.T) *clone {
	t.Helper()
	self, err := os.Executable()
	must(t, err)
	tools := t.TempDir()
	must(t, os.WriteFile(tools+"/go", []byte(fakeGo), 0o700))
	// In a hook, these variables would select the developer's repository.
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "GIT_") })
	env = append(env, "GIT_CONFIG_NOSYSTEM=1", "GIT_CONFIG_GLOBAL="+os.DevNull, "GO="+tools+"/go", "MANUAL="+self, "TMPDIR="+tools)
	c := &clone{t: t, dir: t.TempDir(), env: env}
	must(t, os.CopyFS(c.dir, sample))
	c.git("init")
	c.git("config", "user.name", "test")
	c.git("config", "user.email", "test@example.com")
	c.git("config", "maintenance.auto", "false")
	c.git("add", "--all")
	c.git("commit", "--message", "Add the pages")
	return c
}

func (c *clone) run(name string, args ...string) (string, error) {
	cmd := exec.CommandContext(c.t.Context(), name, args...)
	cmd.Dir, cmd.Env = c.dir, c.env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (c *clone) git(args ...string) string {
	c.t.Helper()
	out, err := c.run("git", args...)
	if err != nil {
		c.t.Fatalf("git %v: %v\n%s", args, err, out)
	}
	return out
}

// state describes everything but the tags.
func (c *clone) state() string {
	return c.git("show-ref", "--heads") + c.git("worktree", "list") + c.git("status", "--short") + c.git("diff")
}

// TestTag runs the script of make tag.
func TestTag(t *testing.T) {
	const page = "docs/guides/a.md"
	script, err := filepath.Abs("../../scripts/tag.sh")
	must(t, err)
	_, err = os.Stat(script) // makes Go's cache of test results depend on it
	must(t, err)
	c := newClone(t)
	must(t, files{page: "not committed"}.write(c.dir))
	before := c.state()

	for _, tag := range []string{"v1.2.3-rc.1", "v1.2.3"} {
		if out, err := c.run(script, tag); err != nil {
			t.Fatalf("%s: %v\n%s", tag, err, out)
		}
		want, err := pinnedGuides(sample, tag)
		must(t, err)
		if diff := cmp.Diff(want[page], c.git("show", tag+":"+page)); diff != "" {
			t.Errorf("the guide in %s:\n%s", tag, diff)
		}
		if c.git("rev-parse", tag+"^") != c.git("rev-parse", "HEAD") {
			t.Errorf("%s is not a child of HEAD", tag)
		}
	}

	tags := c.git("show-ref", "--tags")
	for _, tag := range []string{"v1.2.3", "v", "v1.2", "vv1.2.4", "v1.2.4-dev"} {
		if _, err := c.run(script, tag); err == nil {
			t.Errorf("%s was accepted, although it exists or is not a release", tag)
		}
	}
	if diff := cmp.Diff(tags, c.git("show-ref", "--tags")); diff != "" {
		t.Errorf("a refusal has changed the tags:\n%s", diff)
	}
	if diff := cmp.Diff(before, c.state()); diff != "" {
		t.Errorf("the checkout has changed:\n%s", diff)
	}
}
