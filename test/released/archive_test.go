// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// dirPlaceholder is the placeholder in an archive for the directory that it is unpacked into. It is needed because stored records
// contain absolute paths.
const dirPlaceholder = "@DIRECTORY@"

// pack writes directories to an archive. The keys of dirs are their names in the archive. Only
// regular files for which keep returns true are included.
func pack(t *testing.T, archive string, dirs map[string]string, keep func(name string) bool) {
	t.Helper()
	var buf bytes.Buffer
	zip, err := gzip.NewWriterLevel(&buf, gzip.BestCompression)
	if err != nil {
		t.Fatal(err)
	}
	w := tar.NewWriter(zip)
	add := func(path, name string, d os.DirEntry) error {
		if d.IsDir() {
			return w.WriteHeader(&tar.Header{Name: name + "/", Typeflag: tar.TypeDir, Mode: 0o700})
		}
		if !d.Type().IsRegular() || !keep(name) {
			return nil
		}
		if info, err := d.Info(); err != nil || info.Size() > large {
			return errors.Join(err, packImage(w, path, name))
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		for name, dir := range dirs {
			b = rewritePaths(b, dir, filepath.Join(dirPlaceholder, name))
		}
		err = w.WriteHeader(&tar.Header{Name: name, Typeflag: tar.TypeReg, Mode: 0o600, Size: int64(len(b))})
		if err == nil {
			_, err = w.Write(b)
		}
		return err
	}
	for name, dir := range dirs {
		err = errors.Join(err, filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
			if err != nil {
				return err
			}
			rel, err := filepath.Rel(dir, path)
			if err != nil {
				return err
			}
			return add(path, filepath.Join(name, rel), d)
		}))
	}
	if err := errors.Join(err, w.Close(), zip.Close()); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(archive, buf.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

// unpack extracts an archive into an existing directory.
func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	f, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	zip, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	for r := tar.NewReader(zip); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil || !filepath.IsLocal(h.Name) {
			t.Fatalf("%s: %v", archive, err)
		}
		path := filepath.Join(dir, h.Name)
		b, err := io.ReadAll(r)
		switch {
		case err != nil:
		case h.Typeflag == tar.TypeDir:
			err = os.MkdirAll(path, 0o700)
		case h.PAXRecords[offsetRecord] != "":
			err = unpackImage(path, h, b)
		default:
			err = os.WriteFile(path, rewritePaths(b, dirPlaceholder, dir), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// sealed matches a record and its checksum.
var sealed = regexp.MustCompile(`"crc32c":\d+,"record":(\{.*\})\}\s*$`)

// rewritePaths returns the file content b with one path (from) replaced by another (to), and updates the checksum of a
// record. Binary files such as logs, recognized by a zero byte, are returned unchanged.
func rewritePaths(b []byte, from, to string) []byte {
	if bytes.IndexByte(b, 0) >= 0 || !bytes.Contains(b, []byte(from)) {
		return b
	}
	b = bytes.ReplaceAll(b, []byte(from), []byte(to))
	if m := sealed.FindSubmatchIndex(b); m != nil {
		sum := crc32.Checksum(b[m[2]:m[3]], crc32.MakeTable(crc32.Castagnoli))
		b = fmt.Appendf(bytes.Clone(b[:m[0]]), `"crc32c":%d,"record":%s}`, sum, b[m[2]:m[3]])
	}
	return b
}
