// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// An upgrade of raft must find its private keys in one place. Tests may spell them, because they check the stored data.
func TestRaftKeysAreDeclaredOnce(t *testing.T) {
	const owner = "engine/internal/base/raftkey"
	literal := regexp.MustCompile(`"(CurrentTerm|LastVoteTerm|LastVoteCand)"`)
	walk(t, ".go", func(path, text string) {
		if !strings.HasPrefix(path, "engine/") || strings.HasSuffix(path, "_test.go") || filepath.Dir(path) == owner {
			return
		}
		if key := literal.FindString(text); key != "" {
			t.Errorf("%s spells raft's key %s: use %s", path, key, owner)
		}
	})
}

// A directive for a linter that does not run suggests a check that nothing performs.
func TestDirectivesNameEnabledLinters(t *testing.T) {
	config, err := os.ReadFile(".golangci.yml")
	if err != nil {
		t.Fatal(err)
	}
	list := regexp.MustCompile(`\n  enable:\n(    - .*\n)+`).Find(config)
	enabled := strings.Fields(string(list))
	directive := regexp.MustCompile(`//\s*nolint\b:?([\w,]*)`)
	walk(t, ".go", func(path, text string) {
		for _, match := range directive.FindAllStringSubmatch(text, -1) {
			for linter := range strings.SplitSeq(match[1], ",") {
				if !slices.Contains(enabled, linter) {
					t.Errorf("%s has a directive for the linter %q, which .golangci.yml does not enable: use a plain comment", path, linter)
				}
			}
		}
	})
}
