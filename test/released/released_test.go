// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	_ "embed"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// update is set by write.sh, which points HOLDFAST_BINARY at the binary of the released commit.
var update = flag.String("update", "", "record the files of this `commit` with the program that HOLDFAST_BINARY names")

// A release is a line of releases.txt. Its recordings are in the folder that is named after the commit.
type release struct {
	commit, version string
	level           uint64 // the newest format level that it supports
}

//go:embed releases.txt
var releasesFile string

var (
	releases = parseReleases(releasesFile) // oldest first
	previous = releases[len(releases)-1]
)

func parseReleases(text string) (all []release) {
	for line := range strings.Lines(text) {
		var r release
		if _, err := fmt.Sscan(line, &r.commit, &r.version, &r.level); err != nil {
			panic(fmt.Sprintf("releases.txt: %q: %v", line, err))
		}
		all = append(all, r)
	}
	return all
}

// TestPreviousRelease fails if the version or the floor was raised without a recording, or the reverse.
func TestPreviousRelease(t *testing.T) {
	if previous.recording() {
		t.Skip("the version is raised after the recording")
	}
	if previous.version != build.Previous.String() || previous.level != formatlevel.Floor {
		t.Errorf("releases.txt ends with %+v, but the previous release is %v and the floor is %d", previous, build.Previous, formatlevel.Floor)
	}
}

// forEachRelease runs a test for all releases in parallel. With -update, it runs only for the recorded one, and
// ends before the parallel tests start, which may read its files.
func forEachRelease(t *testing.T, test func(*testing.T, release)) {
	if *update == "" {
		t.Parallel()
	}
	for _, r := range releases {
		if *update != "" && !r.recording() {
			continue
		}
		t.Run(r.version, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

// recording reports whether this run writes the release's files.
func (r release) recording() bool { return *update == r.commit }

// path returns the absolute path of a file of the release.
func (r release) path(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join(r.commit, name))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// recorded returns the lines of a release's file, without its header comment. With -update, it first rewrites the file
// with the lines that observe returns.
func (r release) recorded(t *testing.T, name, comment string, observe func() []string) []string {
	t.Helper()
	path := r.path(t, name)
	if r.recording() {
		if os.Getenv("HOLDFAST_BINARY") == "" {
			t.Fatal("-update requires HOLDFAST_BINARY to be the release's binary")
		}
		text := "# " + comment + " Written by write.sh of the folder above.\n" + strings.Join(observe(), "\n") + "\n"
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(b)), "\n")
	if len(lines) < 2 {
		t.Fatalf("%s has no lines: %q", path, b)
	}
	return lines[1:]
}
