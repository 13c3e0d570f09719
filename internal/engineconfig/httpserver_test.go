// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import "testing"

func TestHTTPFastPath(t *testing.T) {
	load := func(settings string) (*Config, error) {
		f := &File{}
		if _, err := Decode(f, []byte("data_dir = \"/d\"\nperformance {\n"+settings+"\n}")); err != nil {
			t.Fatal(err)
		}
		return f.Config()
	}
	base, err := load("")
	if err != nil {
		t.Fatal(err)
	}
	for settings, want := range map[string]bool{"": false, "http_fast_path = true": false, "http_fast_path = false": true} {
		c, err := load(settings)
		if err != nil {
			t.Fatalf("%q: %v", settings, err)
		}
		if c.DisableHTTPFastPath != want {
			t.Errorf("%q: got %t, want %t", settings, c.DisableHTTPFastPath, want)
		}
		if restart := c.Hash() != base.Hash(); restart != want {
			t.Errorf("%q: requires a restart: %t", settings, restart)
		}
	}
}

func TestEnableDebug(t *testing.T) {
	for _, node := range []string{`data_dir = "/d"`, "server = false\nnode_name = \"web\"\nretry_join = [\"127.0.0.1\"]"} {
		var hashes []string
		for _, setting := range []string{"", "enable_debug = false", "enable_debug = true"} {
			f := &File{}
			if _, err := Decode(f, []byte(node+"\n"+setting)); err != nil {
				t.Fatal(err)
			}
			c, err := f.Config()
			if err != nil {
				t.Fatal(err)
			}
			if c.Access.EnableDebug != (setting == "enable_debug = true") {
				t.Errorf("%q with %q: got %t", node, setting, c.Access.EnableDebug)
			}
			hashes = append(hashes, c.Hash())
		}
		if hashes[0] != hashes[1] || hashes[0] == hashes[2] {
			t.Errorf("%q: only enabling it must require a restart: hashes %v", node, hashes)
		}
	}
}
