// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package repair

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/stores"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

func TestLostWritesAreNotSetAside(t *testing.T) {
	for _, record := range []string{`{"version": 1, "lost": {"first": 7, "last": 9}}`, "unreadable"} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "diverged.json"), []byte(record), 0o600); err != nil {
			t.Fatal(err)
		}
		err := Offline{Log: stores.ClosedLog{Dir: dir}}.SetAside(t.Context(), &vfs.CorruptError{Path: dir})
		if err == nil || !strings.Contains(err.Error(), "the store is quarantined") {
			t.Errorf("%s: got %v", record, err)
		}
	}
}
