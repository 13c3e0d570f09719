// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

func TestLicenses(t *testing.T) {
	root := t.TempDir()
	if err := os.CopyFS(root, fstest.MapFS{
		"LICENSE":                      {Data: []byte("outside of every module")},
		"main/LICENSE":                 {Data: []byte("our own")},
		"main/ui/assets/LICENSE":       {Data: []byte("of an asset\n")},
		"lib/LICENSE.md":               {Data: []byte("of the module\n")},
		"lib/NOTICE":                   {Data: []byte("a notice")},
		"lib/license.go":               {Data: []byte("package lib")},
		"lib/third_party/used/COPYING": {Data: []byte("of copied code\n")},
		"lib/third_party/idle/LICENSE": {Data: []byte("of a package that is not linked")},
		"bare/NOTICE":                  {Data: []byte("not a licence")},
	}); err != nil {
		t.Fatal(err)
	}
	own := &goModule{Path: "example.com/main", Dir: filepath.Join(root, "main"), Main: true}
	lib := &goModule{Path: "example.com/lib", Version: "v1.2.3", Dir: filepath.Join(root, "lib")}
	got, err := licenses([]goPackage{
		{Dir: root}, // the standard library
		{Dir: filepath.Join(own.Dir, "ui"), EmbedFiles: []string{"assets/LICENSE", "assets/chart.js"}, Module: own},
		{Dir: filepath.Join(lib.Dir, "third_party", "used"), Module: lib},
		{Dir: lib.Dir, Module: lib},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := preamble + `
==== example.com/lib v1.2.3: LICENSE.md ====

of the module

==== example.com/lib v1.2.3: NOTICE ====

a notice

==== example.com/lib v1.2.3: third_party/used/COPYING ====

of copied code

==== example.com/main: ui/assets/LICENSE ====

of an asset
`
	if diff := cmp.Diff(want, string(got)); diff != "" {
		t.Errorf("licences (-want +got):\n%s", diff)
	}

	bare := &goModule{Path: "example.com/bare", Dir: filepath.Join(root, "bare")}
	if _, err := licenses([]goPackage{{Dir: bare.Dir, Module: bare}}); !errors.Is(err, errNoLicense) {
		t.Errorf("a module without a licence: error %v, want %v", err, errNoLicense)
	}
}
