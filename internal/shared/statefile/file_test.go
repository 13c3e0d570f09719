// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package statefile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
)

type state struct {
	Version int    `json:"version"`
	Name    string `json:"name"`
}

var stateFile = File[state]{Name: "state.json", Version: 2, VersionOf: func(s *state) *int { return &s.Version }}

func TestStoredBytes(t *testing.T) {
	const checked = `{"version":2,"name":"a\u003cb","crc32c":"787b92dd"}`
	for encoding, want := range map[Encoding]string{
		Indented:    "{\n  \"version\": 2,\n  \"name\": \"a\\u003cb\"\n}\n",
		Line:        `{"version":2,"name":"a\u003cb"}` + "\n",
		Checked:     checked,
		CheckedLine: checked + "\n",
	} {
		f, dir := stateFile, t.TempDir()
		f.Encoding = encoding
		if err := f.Save(dir, state{Name: "a<b"}); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(f.Path(dir)); err != nil || string(got) != want {
			t.Errorf("encoding %d: got %q, %v; want %q", encoding, got, err, want)
		}
		if got, found, err := f.Load(dir); err != nil || !found || got != (state{2, "a<b"}) {
			t.Errorf("encoding %d: Load = %+v, %t, %v", encoding, got, found, err)
		}
	}
}

func TestLoad(t *testing.T) {
	for name, tc := range map[string]struct {
		content string // empty for a missing file
		fault   error  // of the read
		found   bool
		err     error
	}{
		"missing":        {},
		"no checksum":    {content: `{"version":2,"unknown":true}`, found: true},
		"older":          {content: `{"version":1,"name":"a"}`, err: ErrVersion},
		"newer":          {content: `{"version":3,"name":"a"}`, err: ErrVersion},
		"no version":     {content: `{}`, err: ErrVersion},
		"truncated":      {content: `{"version":2`, err: ErrMalformed},
		"wrong checksum": {content: `{"version":2,"crc32c":"00000000"}`, err: ErrMalformed},
		"failed read":    {content: `{"version":2}`, fault: syscall.EIO, err: syscall.EIO},
	} {
		t.Run(name, func(t *testing.T) {
			f, dir := stateFile, t.TempDir()
			f.Encoding = Checked
			if tc.content != "" {
				if err := os.WriteFile(f.Path(dir), []byte(tc.content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			defer iohook.Install(dir, func(iohook.Call) error { return tc.fault })()
			got, found, err := f.Load(dir)
			if found != tc.found || !errors.Is(err, tc.err) || IsUnusable(err) != (tc.err != nil && tc.fault == nil) {
				t.Fatalf("Load = %t, %v; want %t, %v", found, err, tc.found, tc.err)
			}
			if err != nil && (got != state{} || !strings.Contains(err.Error(), f.Path(dir))) {
				t.Errorf("Load = %+v, %v; want the zero value and the name of the file", got, err)
			}
		})
	}
}

func TestSaveCreatesItsDirectoryOnRequest(t *testing.T) {
	f, dir := stateFile, filepath.Join(t.TempDir(), "node")
	if err := f.Save(dir, state{}); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without CreatesDir: %v", err)
	}
	f.CreatesDir = true
	if err := f.Save(dir, state{}); err != nil {
		t.Errorf("with CreatesDir: %v", err)
	}
}

// A saved file is accessible only to its owner, even if the previous one was not.
func TestSavedFileIsPrivate(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(stateFile.Path(dir), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := stateFile.Save(dir, state{}); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(stateFile.Path(dir)); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}
}
