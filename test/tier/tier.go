// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package tier reports which build tags select the running tests. contributing/testing.md describes the tags.
//
// A package whose tests all need a tag has it in the build constraint of its test files. This package is for a test that
// shares a package with cheaper ones, or that has a longer form. Only test files may import it, so that no other package
// depends on the tags.
package tier

import "testing"

// A Tag is a build tag that adds tests.
type Tag string

const (
	// Root adds the tests that create namespaces, containers or devices.
	Root Tag = "root"
	// Programs adds the tests that start the built binaries or other programs.
	Programs Tag = "programs"
	// Long adds the tests and cases that are too slow to run before each merge.
	Long Tag = "long"
	// Race is the tag that go test -race sets.
	Race Tag = "race"
)

// set is written only during initialization, by the file of each tag.
var set = map[Tag]bool{}

// Has reports whether the tests were built with a tag.
func Has(tag Tag) bool { return set[tag] }

// Need skips a test unless it was built with all of the tags.
func Need(t testing.TB, tags ...Tag) {
	t.Helper()
	for _, tag := range tags {
		if !Has(tag) {
			t.Skipf("requires the build tag %s", tag)
		}
	}
}

// Quick reports whether the short tier is running, which omits what needs much CPU time. The race detector also runs with
// -short, but must see those tests.
func Quick() bool { return testing.Short() && !Has(Race) }

// Costly skips a test in the short tier. It is for a test that needs more than about a second of CPU time.
func Costly(t testing.TB) {
	t.Helper()
	if Quick() {
		t.Skip("-short: it needs too much CPU time")
	}
}
