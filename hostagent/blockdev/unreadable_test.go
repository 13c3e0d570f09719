// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package blockdev

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestUnreadableDeviceIsNotBlank(t *testing.T) {
	if _, err := exec.LookPath("blkid"); err != nil {
		t.Skip("requires blkid")
	}
	dir := t.TempDir()
	blank := filepath.Join(dir, "blank")
	if err := os.WriteFile(blank, make([]byte, 3*signatureSpan), 0o600); err != nil {
		t.Fatal(err)
	}
	if p, err := blkid(t.Context(), blank); err != nil || len(p) > 0 {
		t.Errorf("a blank device: got %v, %v", p, err)
	}
	for _, path := range []string{filepath.Join(dir, "detached"), dir} {
		if _, err := blkid(t.Context(), path); err == nil {
			t.Errorf("%s cannot be read, but counts as blank", path)
		}
	}
}
