// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package slowsync

import (
	"errors"
	"os"
	"os/exec"
	"testing"
	"time"
)

func TestStart(t *testing.T) {
	const wait = 50 * time.Millisecond
	dir := t.TempDir()
	cmd := exec.Command("sync", dir, dir) // one fsync each
	start := time.Now()
	release, err := Start(wait, cmd.Start)
	if errors.Is(err, os.ErrPermission) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	defer release()
	if err := cmd.Wait(); err != nil || time.Since(start) < 2*wait {
		t.Errorf("two syncs took %v, want at least %v: %v", time.Since(start), 2*wait, err)
	}
}
