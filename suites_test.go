// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// suiteDirective also matches a misspelled directive, so that it is reported.
	suiteDirective = regexp.MustCompile(`(?m)^\s*// ?holdfast:su.*`)
	beforeTest     = regexp.MustCompile(`^(\n//.*)*\nfunc (Test|Benchmark)`)
	acceptanceTest = regexp.MustCompile(`^TestAcc[A-Z]`)
	suiteCall      = regexp.MustCompile(`\$\(call suite,([a-z-]+),\./([\w/]+)(?:,\d+)?\)`)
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
					t.Errorf("%s names tests in %q: declare a suite, as contributing/testing.md describes", path, m[0])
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

// TestNoTestRunsTwice reads the commands of the release tier's suites, which include all targets of the nightly tier.
func TestNoTestRunsTwice(t *testing.T) {
	dryRun := exec.CommandContext(t.Context(), "make", "-n", "nightly", "TIER=release")
	dryRun.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME")} // without the variables of a calling make
	dryRun.Stderr = t.Output()
	out, err := dryRun.Output()
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.ReplaceAll(string(out), "\\\n", " "), "\n")
	// The script's arguments list the targets. A dry run prints the commands of a repeated target only once.
	script := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, "scripts/nightly.sh") })
	targets := strings.Fields(lines[script])
	for i, name := range targets {
		if name != "--" && slices.Contains(targets[:i], name) {
			t.Errorf("the suites list %s twice", name)
		}
	}
	commands := testCommands(lines)
	if len(commands) == 0 {
		t.Fatalf("no command runs tests:\n%s", out)
	}
	walk(t, "_test.go", func(path, text string) {
		for _, m := range testFunc.FindAllStringSubmatch(text, -1) {
			var runBy []string
			for _, c := range commands {
				if c.selects(filepath.Dir(path), m[1]) {
					runBy = append(runBy, c.line)
				}
			}
			if len(runBy) > 1 {
				t.Errorf("%s: %s runs in each of:\n%s", path, m[1], strings.Join(runBy, "\n"))
			}
		}
	})
}

// A testCommand is a call of go test in a recipe.
type testCommand struct {
	line     string
	packages string // patterns, as for matchesAny
	run      *regexp.Regexp
	skip     *regexp.Regexp
}

// testCommands omits the commands that use the race detector, only compile, or test another module.
func testCommands(lines []string) []testCommand {
	omitted := regexp.MustCompile(` -race | -c |\bcd `)
	var all []testCommand
	for _, line := range lines {
		_, args, isTest := strings.Cut(line, "go test ")
		if !isTest || omitted.MatchString(line) {
			continue
		}
		c := testCommand{line: line, run: flagPattern(args, "-run", "."), skip: flagPattern(args, "-skip", "^$")}
		for arg := range strings.FieldsSeq(args) {
			if strings.HasPrefix(arg, "./") {
				c.packages += " " + filepath.Clean(arg)
			}
		}
		all = append(all, c)
	}
	return all
}

// flagPattern returns the part of a flag's pattern that selects top-level tests.
func flagPattern(args, flag, fallback string) *regexp.Regexp {
	m := regexp.MustCompile(flag + ` '([^'/]+)`).FindStringSubmatch(args)
	if m == nil {
		return regexp.MustCompile(fallback)
	}
	return regexp.MustCompile(m[1])
}

func (c testCommand) selects(dir, test string) bool {
	if acceptanceTest.MatchString(test) && !strings.Contains(c.line, "TF_ACC=1") {
		return false // it skips itself
	}
	return matchesAny(c.packages, dir) && c.run.MatchString(test) && !c.skip.MatchString(test)
}
