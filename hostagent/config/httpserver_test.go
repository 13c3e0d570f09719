// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"strings"
	"testing"
)

func TestHTTPServer(t *testing.T) {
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
	for settings, want := range map[string]HTTPServer{
		"":                         {},
		"http_fast_path = true":    {},
		"http_fast_path = false":   {DisableFastPath: true},
		"http_multiplexing = true": {Multiplexing: true},
	} {
		c, err := load(settings)
		if err != nil {
			t.Fatalf("%q: %v", settings, err)
		}
		if c.HTTPServer != want {
			t.Errorf("%q: got %+v, want %+v", settings, c.HTTPServer, want)
		}
		if restart := c.Hash() != base.Hash(); restart != (want != HTTPServer{}) {
			t.Errorf("%q: requires a restart: %t", settings, restart)
		}
	}
	if _, err := load("http_fast_path = false\nhttp_multiplexing = true"); err == nil || !strings.Contains(err.Error(), "performance.http_multiplexing") {
		t.Errorf("multiplexing without the fast path: %v", err)
	}
}
