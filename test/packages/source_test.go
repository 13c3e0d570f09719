// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package packages

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const module = "github.com/holdfastdb/terraform-provider-holdfast"

// TestInstallFromGit installs both binaries from a git URL in the two ways that the installation guide describes, and runs
// a cluster with them. go install refuses a go.mod with a replace directive, so the test fails if one is added.
func TestInstallFromGit(t *testing.T) {
	folder(t) // too slow for every run of the unit tests
	program := terraform(t)
	for name, install := range map[string]func(s *shell, url string){
		"clone": func(s *shell, url string) {
			s.run("git", "clone", "--quiet", url, "checkout")
			s.run("make", "-C", "checkout", "install")
			s.run("rm", "-rf", "checkout") // the binaries must not need it
		},
		"go": func(s *shell, url string) {
			// An empty module cache keeps the test's commit out of the user's, which serves the dependencies.
			proxy := "file://" + s.run("go", "env", "GOMODCACHE") + "/cache/download," + s.run("go", "env", "GOPROXY")
			s.env = append(s.env, "GOPROXY="+proxy, "GOMODCACHE="+filepath.Join(s.dir, "modules"), "GOSUMDB=off",
				"GOFLAGS=-modcacherw "+s.run("go", "env", "GOFLAGS"), "GOPRIVATE=github.com/holdfastdb", "CGO_ENABLED=0")
			s.run("git", "config", "--global", "url."+url+".insteadOf", "https://"+module)
			s.run("go", "install", module+"@main", module+"/cmd/holdfast@main")
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			bin := filepath.Join(dir, "bin")
			s := &shell{t: t, dir: dir, env: append(os.Environ(), "GOBIN="+bin, "MAKEFLAGS=",
				"GIT_CONFIG_GLOBAL="+filepath.Join(dir, "gitconfig"), "GIT_ALLOW_PROTOCOL=file")}
			install(s, s.publish())
			runCluster(t, installation{
				terraform: program, holdfast: filepath.Join(bin, "holdfast"),
				config: fmt.Sprintf("provider_installation {\n  dev_overrides {\n    \"holdfastdb/holdfast\" = %q\n  }\n  direct {}\n}\n", bin),
			})
		})
	}
}

// A shell runs commands in a directory outside the source tree.
type shell struct {
	t   *testing.T
	dir string
	env []string
}

// run returns the standard output of a command that must succeed.
func (s *shell) run(name string, args ...string) string {
	s.t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(s.t.Context(), name, args...)
	cmd.Dir, cmd.Env, cmd.Stderr = s.dir, s.env, &stderr
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("%s %v: %v\n%s%s", name, args, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// publish commits the working tree to the branch main of a new repository, and returns that repository's URL. Unlike a
// clone, this includes uncommitted changes, and also works in a shallow checkout.
func (s *shell) publish() string {
	s.t.Helper()
	root, err := filepath.Abs("../..")
	if err != nil {
		s.t.Fatal(err)
	}
	repository := filepath.Join(s.dir, "holdfast.git")
	s.run("git", "init", "--quiet", "--bare", "--initial-branch=main", repository)
	git := func(args ...string) {
		s.t.Helper()
		s.run("git", append([]string{"-C", root, "--git-dir", repository, "--work-tree", root,
			"-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "gc.auto=0"}, args...)...)
	}
	git("add", "--all")
	git("commit", "--quiet", "--message", "the working tree")
	return "file://" + repository
}
