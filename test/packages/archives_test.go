// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package packages

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"debug/buildinfo"
	"errors"
	"io"
	"io/fs"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestFormerNames checks that bin/release still has the archives under their former names, which scripts use.
func TestFormerNames(t *testing.T) {
	for former, current := range map[string]string{
		"holdfast_*_linux_" + runtime.GOARCH + ".tar.gz":    binaryArchive,
		"holdfast_*_linux_" + runtime.GOARCH + "_image.tar": "holdfast-*-linux-" + runtime.GOARCH + "-image.tar",
	} {
		if readFile(t, released(t, former)) != readFile(t, released(t, current)) {
			t.Errorf("%s differs from %s", former, current)
		}
	}
}

// TestProviderArchive checks the contents of the zip file, and that it has the licence of every module that the
// linker recorded in its binaries.
func TestProviderArchive(t *testing.T) {
	archive, err := zip.OpenReader(released(t, providerArchive))
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	provider := "terraform-provider-holdfast_v" + version(t)
	modes := map[string]fs.FileMode{}
	for _, f := range archive.File {
		modes[f.Name] = f.Mode()
		if first := archive.File[0]; !f.Modified.Equal(first.Modified) {
			t.Errorf("%s is dated %v and %s %v; a reproducible archive has one date", f.Name, f.Modified, first.Name, first.Modified)
		}
	}
	want := map[string]fs.FileMode{provider: 0o755, "holdfast": 0o755, "LICENSE": 0o644, "THIRD_PARTY_LICENSES": 0o644}
	if diff := cmp.Diff(want, modes); diff != "" {
		t.Fatalf("contents (-want +got):\n%s", diff)
	}

	licenses := string(read(t, archive, "THIRD_PARTY_LICENSES"))
	headings := []string{"engine/internal/console/assets/uplot/LICENSE ====", "==== golang.org/x/sys "} // the latter covers Go itself
	for _, binary := range []string{provider, "holdfast"} {
		info, err := buildinfo.Read(bytes.NewReader(read(t, archive, binary)))
		if err != nil {
			t.Fatal(err)
		}
		for _, module := range info.Deps {
			headings = append(headings, "==== "+module.Path+" "+module.Version+": ")
		}
	}
	for _, heading := range headings {
		if !strings.Contains(licenses, heading) {
			t.Errorf("THIRD_PARTY_LICENSES lacks %q", heading)
		}
	}
}

// TestBinaryArchive checks the contents of the tar file.
func TestBinaryArchive(t *testing.T) {
	f, err := os.Open(released(t, binaryArchive))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	unpacked, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	modes := map[string]fs.FileMode{}
	for archive := tar.NewReader(unpacked); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		modes[h.Name] = h.FileInfo().Mode()
	}
	want := map[string]fs.FileMode{"holdfast": 0o755, "LICENSE": 0o644, "THIRD_PARTY_LICENSES": 0o644}
	if diff := cmp.Diff(want, modes); diff != "" {
		t.Errorf("contents (-want +got):\n%s", diff)
	}
}

func read(t *testing.T, in fs.FS, name string) []byte {
	t.Helper()
	b, err := fs.ReadFile(in, name)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
