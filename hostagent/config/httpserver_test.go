// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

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
