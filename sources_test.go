// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"path/filepath"
	"regexp"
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
