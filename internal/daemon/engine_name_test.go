// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
)

func TestClientNodeKeepsItsName(t *testing.T) {
	const version1 = `{"version": 1, "node": "former", "machine": "9f86d081884c7d65"}`
	for _, tc := range []struct {
		name, configured, file, machine string
		kept                            bool
	}{
		{"a recreated container", "", version1, "9f86d081884c7d65", true},
		{"a machine from an image", "", version1, "0000000000000000", false},
		{"a configured name", "web", version1, "9f86d081884c7d65", false},
		{"a damaged file", "", version1[:20], "9f86d081884c7d65", false},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, nameFile), []byte(tc.file), 0o600); err != nil {
			t.Fatal(err)
		}
		load := func(name string) *engineconfig.Config {
			c, err := (&engineconfig.File{Server: new(false), NodeName: name, DataDir: dir, RetryJoin: []string{"127.0.0.1"}}).Config()
			if err != nil {
				t.Fatal(err)
			}
			return c
		}
		want := load(tc.configured)
		heal := iohook.Install(dir, func(iohook.Call) error { return syscall.EIO })
		if _, err := chooseClientName(want, tc.machine); errors.Is(err, syscall.EIO) != (tc.configured == "") {
			t.Errorf("%s, while the file cannot be read: %v", tc.name, err)
		}
		heal()
		got, err := chooseClientName(want, tc.machine)
		if err != nil {
			t.Fatal(err)
		}
		if tc.kept {
			want = load("former")
		}
		if got.Node != want.Node || got.NodeID != want.NodeID {
			t.Errorf("%s: the node is %s with the ID %s, want %s with %s", tc.name, got.Node, got.NodeID, want.Node, want.NodeID)
		}
	}
}
