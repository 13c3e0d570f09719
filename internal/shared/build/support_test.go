// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package build

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestInspect(t *testing.T) {
	// A literal declaration would be found in this test's binary.
	later := declaration[:len(declarationPrefix)] + " level=18 revision=19 more=1;"
	for name, tc := range map[string]struct {
		content string
		want    Support
		err     error
	}{
		"a later release":    {content: declarationPrefix + "junk" + later, want: Support{18, 19}},
		"across two windows": {content: strings.Repeat("x", scanWindow-len(later)+len("9 more=1;")) + later, want: Support{18, 19}},
		"a script":           {content: "#!/bin/sh\nexec holdfast\n", err: ErrUnrecognized},
		"truncated":          {content: declarationPrefix + " level=9 rev", err: ErrUnrecognized},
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
	if got, err := Inspect(self); err != nil || got != Own() || got.Release != Current || got.TooOld() {
		t.Errorf("got %+v, %v; want %+v", got, err, Own())
	}
}

func FuzzDeclared(f *testing.F) {
	f.Add([]byte(declaration))
	f.Fuzz(func(t *testing.T, content []byte) {
		if s, ok := declared(content); !ok && s != (Support{}) {
			t.Errorf("an unrecognized file supports %+v", s)
		}
	})
}
