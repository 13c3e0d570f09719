// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	// suiteDirective also matches a misspelled directive, so that it is reported.
	suiteDirective = regexp.MustCompile(`(?m)^\s*// ?holdfast:su.*`)
	beforeTest     = regexp.MustCompile(`^(\n//.*)*\nfunc (Test|Benchmark)`)
	suiteCall      = regexp.MustCompile(`\$\(call suite,([a-z-]+),\./([\w/]+)\)`)
	selection      = regexp.MustCompile(` -(?:test\.)?(?:run|skip|bench)[ =](\S+)|\b(?:Test|Benchmark)[A-Z(]\S*`)
)

// TestSuites checks that the makefiles select tests only by the suites that the tests declare, and that each
// declaration has an effect.
func TestSuites(t *testing.T) {
	type suite struct{ directive, dir string }
	hasTests := map[suite]bool{}
	readMakefile := func(path, text string) {
		for line := range strings.Lines(text) {
			code, _, _ := strings.Cut(line, "# ")
			for _, m := range suiteCall.FindAllStringSubmatch(code, -1) {
				hasTests[suite{"//holdfast:suite " + m[1], m[2]}] = false
			}
			for _, m := range selection.FindAllStringSubmatch(code, -1) {
				// The two literal patterns select no test, and all acceptance tests by Terraform's naming convention.
				if !strings.HasPrefix(m[1], "'$(") && m[1] != "'^$$'" && m[1] != "'^TestAcc[A-Z]'" {
					t.Errorf("%s names tests in %q: declare a suite, as docs/reference/testing.md describes", path, m[0])
				}
			}
		}
	}
	walk(t, "GNUmakefile", readMakefile)
	walk(t, ".mk", readMakefile)
	walk(t, "_test.go", func(path, text string) {
		if !strings.Contains(text, "holdfast:su") {
			return
		}
		for _, at := range suiteDirective.FindAllStringIndex(text, -1) {
			s := suite{strings.TrimLeft(text[at[0]:at[1]], "\n"), filepath.Dir(path)}
			if _, selected := hasTests[s]; !selected {
				t.Errorf("%s: no make target selects %q in this package", path, s.directive)
			}
			if !beforeTest.MatchString(text[at[1]:]) {
				t.Errorf("%s: %q is not in the comment of a test", path, s.directive)
			}
			hasTests[s] = true
		}
	})
	for s, ok := range hasTests {
		if !ok {
			t.Errorf("no test in %s declares %q, which a make target selects", s.dir, s.directive)
		}
	}
}
