// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package entrypoint

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestVolumes(t *testing.T) {
	const own = "/consul/data /consul/side"
	for line, want := range map[string]string{
		"consul agent":                            own,
		"/bin/consul agent":                       own,
		"holdfast engine":                         own,
		"consul validate -data-dir=/d":            "",
		"consul agent -data-dir":                  own,
		"consul agent -data-dir=/d":               own + " /d",
		"consul agent -data-dir=/d --data-dir /e": own + " /e",
	} {
		words := strings.Fields(line)
		dirs := Line{words[0], words[1:]}.volumes(func(string) string { return "" })
		if got := strings.Join(dirs, " "); got != want {
			t.Errorf("%s: the volumes are %q, want %q", line, got, want)
		}
	}
}

func TestOwnFollowsNoLink(t *testing.T) {
	target := t.TempDir()
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(filepath.Dir(target), link); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{link, filepath.Join(link, filepath.Base(target))} {
		err := account{uid: os.Geteuid() + 1}.own(dir)
		if err == nil || !strings.Contains(err.Error(), "symbolic link") {
			t.Errorf("%s: the error is %v", dir, err)
		}
	}
}

func TestInvalidIDs(t *testing.T) {
	for _, id := range []string{"nobody", "-1", "4294967296"} { // the last one would become 0
		t.Setenv("CONSUL_UID", id)
		if a, err := configuredAccount(); err == nil {
			t.Errorf("CONSUL_UID=%s selects %+v", id, a)
		}
	}
}

func TestUsedDirectoryKeepsItsOwner(t *testing.T) {
	err := account{uid: os.Geteuid() + 1}.own(filepath.Dir(t.TempDir()))
	if err == nil || !strings.Contains(err.Error(), "not an empty directory") {
		t.Errorf("the error is %v", err)
	}
}
