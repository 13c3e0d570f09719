// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package released checks the built binaries for compatibility with the interfaces and data of released commits.
// README.md lists the files that are recorded for each release.
package released

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// update is set by write.sh, which points HOLDFAST_BINARY at the binary of the released commit.
var update = flag.Bool("update", false, "write the files of -release with the program that HOLDFAST_BINARY names")

// firstRelease has no sessions, catalog, ACLs or client nodes.
const firstRelease = "38dbf5e"

// secondRelease has no auth methods or encrypted snapshots.
const secondRelease = "73de1d1"

// thirdRelease has no templated policies, readable secrets, prefix quotas or values over 512 KiB.
const thirdRelease = "4da97906"

// fourthRelease has no history of keys and no rates.
const fourthRelease = "99c45a1f"

// fifthRelease has no undo of a change.
const fifthRelease = "2a9bb818"

// sixthRelease has no enrollment authorities, and does not fail over by default.
const sixthRelease = "cca7420e"

// hasLevel7 reports whether the release is 0.2.0 or later.
func hasLevel7() bool { return *release != firstRelease && *release != secondRelease }

// hasLevel11 reports whether the release is 0.3.0 or later.
func hasLevel11() bool { return hasLevel7() && *release != thirdRelease }

// hasLevel14 reports whether the release is 0.4.0 or later.
func hasLevel14() bool { return hasLevel11() && *release != fourthRelease }

// hasLevel16 reports whether the release is 0.5.0 or later.
func hasLevel16() bool { return hasLevel14() && *release != fifthRelease }

// hasLevel17 reports whether the release is 0.6.0 or later.
func hasLevel17() bool { return hasLevel16() && *release != sixthRelease }

var release = flag.String("release", firstRelease, "the `commit` to compare with")

var latest = flag.String("latest", "", "the latest `commit` that the same run compares with")

// TestMain runs the tests only under make compat, which builds the binaries that they need. Otherwise make unit would
// run them a second time.
func TestMain(m *testing.M) {
	flag.Parse()
	if os.Getenv("HOLDFAST_TEST_COMPAT") == "" {
		fmt.Println("make compat runs these tests")
		return
	}
	code := m.Run()
	if code != 0 {
		fmt.Println("FAIL: compared with release", *release)
	}
	os.Exit(code)
}

// recorded returns the lines of a release's file, without its header comment. With -update, it first rewrites the file
// with the lines that observe returns.
func recorded(t *testing.T, name, comment string, observe func() []string) []string {
	t.Helper()
	path := filepath.Join(*release, name)
	if *update {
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

// withoutLatest removes the lines that the same file of the latest release also has, and that are checked there.
func withoutLatest(t *testing.T, name string, lines []string) []string {
	t.Helper()
	if *latest == "" || *latest == *release {
		return lines
	}
	b, err := os.ReadFile(filepath.Join(*latest, name))
	if err != nil {
		t.Fatal(err)
	}
	checked := strings.Split(string(b), "\n")
	return slices.DeleteFunc(lines, func(line string) bool { return slices.Contains(checked, line) })
}
