// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package build

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestInspect(t *testing.T) {
	functions := func(releases ...int) (table string) {
		for _, i := range releases {
			for _, name := range undeclared[i].functions {
				table += module + name + "\x00"
			}
		}
		return table
	}
	for name, tc := range map[string]struct {
		content string
		want    Support
		err     error
	}{
		"a later version": {content: functions(0, 1, 2) + declarationPrefix + "junk" + declarationPrefix + " level=12 revision=5 more=1;", want: Support{12, 5}},
		"0.2.0":           {content: functions(0, 1, 2), want: Release020},
		"0.1.1":           {content: functions(1, 2), want: Release011},
		"0.1.0":           {content: functions(2), want: Release010},
		"between two":     {content: functions(1, 2) + module + undeclared[0].functions[0] + "\x00", want: Release011},
		"a script":        {content: "#!/bin/sh\nexec holdfast\n", err: ErrUnrecognized},
		"truncated":       {content: declarationPrefix + " level=9 rev", err: ErrUnrecognized},
	} {
		path := filepath.Join(t.TempDir(), "holdfast")
		if err := os.WriteFile(path, []byte(tc.content), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := Inspect(path); got != tc.want || !errors.Is(err, tc.err) {
			t.Errorf("%s: got %+v, %v; want %+v, %v", name, got, err, tc.want, tc.err)
		}
	}
}

func TestLinkedProgramDeclaresItself(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(self)
	if got, ok := declared(content); err != nil || !ok || got != Own() {
		t.Errorf("got %+v, %v; want %+v", got, err, Own())
	}
}

func FuzzIdentify(f *testing.F) {
	f.Add([]byte(declaration))
	f.Fuzz(func(t *testing.T, content []byte) {
		if s, ok := identify(content); !ok && s != (Support{}) {
			t.Errorf("an unrecognized file supports %+v", s)
		}
	})
}
