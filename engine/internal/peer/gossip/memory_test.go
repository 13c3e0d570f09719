// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestMemory(t *testing.T) {
	dir := t.TempDir()
	if m, err := loadMembers(dir); err != nil || len(m.Members) > 0 {
		t.Errorf("without a file: %v %v", m, err)
	}
	want := savedMembers{Version: memoryVersion, Left: true, Members: []Seed{{"b", "10.0.0.2:8300"}}}
	if err := memoryFile.Save(dir, want); err != nil {
		t.Fatal(err)
	}
	if got, err := loadMembers(dir); err != nil || !cmp.Equal(got, want) {
		t.Errorf("%v %v", got, err)
	}
	for name, text := range map[string]string{"cut off": `{"version": 1, "mem`, "newer": `{"version": 2}`, "empty": "", "huge": strings.Repeat(" ", maxMemory+1)} {
		if err := os.WriteFile(filepath.Join(dir, MemoryFile), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if m, err := loadMembers(dir); err == nil || len(m.Members) > 0 {
			t.Errorf("%s: %v %v", name, m, err)
		}
	}
}
