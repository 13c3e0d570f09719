// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package units

import (
	"os"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

func TestEngineOverrides(t *testing.T) {
	const dir = "etc/systemd/system/" + EngineUnit + ".d/"
	root := t.TempDir()
	if err := os.CopyFS(root, fstest.MapFS{
		dir + "command.conf":     {Data: []byte("[Service]\nExecStart=\nExecStart=/bin/holdfast engine -config-dir /etc/more\n")},
		dir + "command.conf.off": {Data: []byte("[Service]\nExecStart=\n")},
		dir + "limits.conf":      {Data: []byte("[Service]\n# ExecStart=\nExecStartPre=/bin/true\nLimitNOFILE=9999\n")},
	}); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{root + "/" + dir + "command.conf"}, EngineOverrides(root)); diff != "" {
		t.Error(diff)
	}
}
