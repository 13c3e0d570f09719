// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package nodedir

import (
	"os"
	"path/filepath"
	"testing"
)

func TestWriteReplacesOnlyWhatDiffers(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("requires root")
	}
	for name, change := range map[string]func(path string) error{
		"nothing": func(string) error { return nil },
		"content": func(path string) error { return os.Truncate(path, 1) },
		"mode":    func(path string) error { return os.Chmod(path, 0o600) },
		"owner":   func(path string) error { return os.Chown(path, 1, -1) },
		"group":   func(path string) error { return os.Chown(path, -1, 1) },
	} {
		f := EngineFiles{Dir: t.TempDir(), UID: 4711, GID: 4712}
		path := filepath.Join(f.Dir, EngineFile)
		write := func() os.FileInfo {
			if err := f.Write(path, []byte("{}")); err != nil {
				t.Fatal(err)
			}
			info, err := os.Stat(path)
			if err != nil {
				t.Fatal(err)
			}
			return info
		}
		before := write()
		if err := change(path); err != nil {
			t.Fatal(err)
		}
		if kept := os.SameFile(before, write()); kept != (name == "nothing") {
			t.Errorf("after a change of %s, the file was kept: %t", name, kept)
		}
	}
}
