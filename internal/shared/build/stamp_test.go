// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package build

import (
	"os"
	"testing"
)

func TestVersionOf(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if got := VersionOf(self); got != Version("") {
		t.Errorf("the file has version %q, the process %q", got, Version(""))
	}
	prefix, _ := stampRE.Compiled().LiteralPrefix() // a literal stamp would be found in this test's binary
	for content, want := range map[string]string{
		"#!/bin/sh":                    "",
		prefix + "1.2.3-rc.1;" + stamp: "1.2.3-rc.1",
		stamp + prefix + "1.2.3;":      "1.2.3",
	} {
		if got := VersionIn([]byte(content)); got != want {
			t.Errorf("%q has version %q, want %q", content, got, want)
		}
	}
}

func FuzzVersionIn(f *testing.F) {
	f.Add([]byte("\x7fELF" + stamp))
	f.Add([]byte(declaration))
	f.Fuzz(func(t *testing.T, content []byte) {
		if VersionIn(append(content, ";"+stamp...)) == "" {
			t.Error("a stamped binary has no version")
		}
	})
}
