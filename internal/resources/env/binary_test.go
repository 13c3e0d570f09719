// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// TestFindBinary checks that the most specific setting wins, that an invalid setting is not skipped, and that the error
// explains how to obtain the binary.
func TestFindBinary(t *testing.T) {
	dir := t.TempDir()
	program := func(name string, mode os.FileMode) string {
		path := filepath.Join(dir, name, "holdfast")
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, mode)); err != nil {
			t.Fatal(err)
		}
		return path
	}
	resource, provider, variable, onPath, plain := program("r", 0o755), program("p", 0o755), program("v", 0o755), program("path", 0o755), program("plain", 0o644)
	for _, tc := range []struct {
		name                               string
		resource, provider, variable, path string
		want, wrong                        string
	}{
		{"resource setting", resource, provider, variable, filepath.Dir(onPath), resource, ""},
		{"provider setting", "", provider, variable, filepath.Dir(onPath), provider, ""},
		{"environment variable", "", "", variable, filepath.Dir(onPath), variable, ""},
		{"on PATH", "", "", "", filepath.Dir(onPath), onPath, ""},
		{"not executable", "", plain, variable, filepath.Dir(onPath), "", "the provider's binary is " + `"` + plain + `"`},
		{"missing", filepath.Join(dir, "none"), provider, "", "", "", "no such file"},
		{"nowhere", "", "", "", dir, "", "neither next to the provider nor on PATH"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Setenv("HOLDFAST_BINARY", tc.variable)
			t.Setenv("PATH", tc.path)
			got, err := (&Env{Binary: tc.provider}).FindBinary(tc.resource)
			if got != tc.want {
				t.Errorf("%q, %v; want %q", got, err, tc.want)
			}
			if tc.wrong == "" {
				return
			}
			p, ok := errors.AsType[*problem.Error](err)
			if !ok || !strings.Contains(p.Why, tc.wrong) || !strings.Contains(p.Next, "/releases") {
				t.Errorf("got %v; want %q and download instructions", err, tc.wrong)
			}
		})
	}
	if _, err := (&Env{BinaryUnknown: true}).FindBinary(""); !errors.Is(err, ErrUnknown) {
		t.Errorf("%v; want ErrUnknown", err)
	}
}
