// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package units

import (
	"context"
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

// managerWith is a system whose manager has an environment.
type managerWith struct {
	System

	environment string
}

func (m managerWith) Run(context.Context, ...string) (string, error) { return m.environment, nil }

func TestEngineVariable(t *testing.T) {
	const dir = "etc/systemd/system/" + EngineUnit + ".d/"
	root := t.TempDir()
	if err := os.CopyFS(root, fstest.MapFS{
		"run/systemd/system/service.d/1.conf": {Data: []byte("[Service]\nEnvironment=\"LIMIT=5s\" A=1\n")},
		dir + "2.conf":                        {Data: []byte("[Service]\nEnvironment=A=1 \\\n  LIMIT=5s\n")},
		dir + "3.conf":                        {Data: []byte("[Service]\n# Environment=LIMIT=5s\nEnvironment=OTHER_LIMIT=5s LIMITS=1\nEnvironmentFile=-/etc/default/h*\n")},
		"etc/default/holdfast":                {Data: []byte("A=1\nLIMIT=5s\n")},
		"etc/default/hwclock":                 {Data: []byte("#LIMIT=5s\n")},
	}); err != nil {
		t.Fatal(err)
	}
	files := []string{root + "/run/systemd/system/service.d/1.conf", root + "/" + dir + "2.conf", root + "/etc/default/holdfast"}
	for environment, want := range map[string][]string{"PATH=/bin\n": files, "PATH=/bin\nLIMIT=5s\n": append([]string{ManagerEnvironment}, files...)} {
		got, err := EngineVariable(t.Context(), managerWith{environment: environment}, root, "LIMIT")
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Error(err, diff)
		}
	}
}
