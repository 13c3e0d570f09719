// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"errors"
	"io/fs"
	"testing"
	"testing/fstest"
)

func TestDebianEntries(t *testing.T) {
	root := fstest.MapFS{
		packageRecords + "/tool":          {Mode: 0o644},
		"usr/bin/tool":                    {Mode: 0o755 | fs.ModeSetuid},
		"usr/share/doc/tool":              {Mode: 0o777 | fs.ModeSymlink, Data: []byte("base")},
		"usr/share/doc/base/copyright":    {Mode: 0o644},
		"usr/share/doc/base/changelog.gz": {Mode: 0o644},
		"usr/share/common-licenses/GPL-2": {Mode: 0o644},
		"usr/share/man/man1/tool.1":       {Mode: 0o644},
	}
	modes := map[string]int64{}
	for _, e := range must(debianEntries(root)) {
		modes[e.name] = e.mode
	}
	for name, want := range map[string]int64{
		"bin/sh": 0o777, "usr/bin/su-exec": 0o777, "usr/bin/tool": 0o755, "usr/share/doc/tool": 0o777, "usr/share/doc/base/copyright": 0o644,
		"usr/share/common-licenses/GPL-2": 0o644, "usr/share/doc/base/changelog.gz": 0, "usr/share/man/man1/tool.1": 0,
	} {
		if modes[name] != want {
			t.Errorf("%s has the mode %o, want %o", name, modes[name], want)
		}
	}

	delete(root, "usr/share/doc/base/copyright")
	if _, err := debianEntries(root); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without a licence, the error is %v", err)
	}
}
