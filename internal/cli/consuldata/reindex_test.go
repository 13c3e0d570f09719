// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consuldata_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata/consuldatatest"
)

// pack returns an archive of files, which are given as pairs of name and content.
func pack(files ...string) []byte {
	var file bytes.Buffer
	zipped := gzip.NewWriter(&file)
	archive := tar.NewWriter(zipped)
	for i := 0; i < len(files); i += 2 { // writing to memory cannot fail
		_ = archive.WriteHeader(&tar.Header{Name: files[i], Size: int64(len(files[i+1]))})
		_, _ = io.WriteString(archive, files[i+1])
	}
	_, _ = archive.Close(), zipped.Close()
	return file.Bytes()
}

// unpack returns the files of an archive, up to the first error.
func unpack(file []byte) (map[string]string, error) {
	files := map[string]string{}
	unzipped, err := gzip.NewReader(bytes.NewReader(file))
	if err != nil {
		return files, err
	}
	for archive := tar.NewReader(unzipped); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, unzipped)
			return files, err
		}
		if err != nil {
			return files, err
		}
		content, err := io.ReadAll(archive)
		if err != nil {
			return files, err
		}
		files[h.Name] = string(content)
	}
}

func sumsOf(meta, state string) string {
	return fmt.Sprintf("%x  meta.json\n%x  state.bin\n", sha256.Sum256([]byte(meta)), sha256.Sum256([]byte(state)))
}

// reindex checks what holds for every input: the copy is either intact and has the same state, or it has no checksums.
func reindex(t *testing.T, file []byte, index uint64) (meta string, err error) {
	t.Helper()
	var out bytes.Buffer
	err = consuldata.Reindex(&out, bytes.NewReader(file), index, nil)
	copied, unreadable := unpack(out.Bytes())
	if err != nil {
		if _, ok := copied["SHA256SUMS"]; ok || unreadable == nil {
			t.Errorf("the copy can be restored after the error %v", err)
		}
		return "", err
	}
	original, damaged := unpack(file)
	if damaged != nil || unreadable != nil {
		t.Fatalf("the original: %v, the copy: %v", damaged, unreadable)
	}
	meta, state := copied["meta.json"], original["state.bin"]
	if d := cmp.Diff(map[string]string{"meta.json": meta, "state.bin": state, "SHA256SUMS": sumsOf(meta, state)}, copied); d != "" {
		t.Error(d)
	}
	var members map[string]json.RawMessage
	var got uint64
	if json.Unmarshal([]byte(meta), &members) != nil || json.Unmarshal(members["Index"], &got) != nil || got < index {
		t.Errorf("meta.json is %s, want the index %d", meta, index)
	}
	return meta, nil
}

func TestReindex(t *testing.T) {
	const meta, state = `{"Index":7,"Term":2}`, "state"
	withMeta := func(meta string) []byte { return consuldatatest.Archive([]byte(meta), []byte(state)) }
	withSums := func(sums string, more ...string) []byte {
		return pack(append([]string{"meta.json", meta, "state.bin", state, "SHA256SUMS", sums}, more...)...)
	}
	first, second, _ := strings.Cut(sumsOf(meta, state), "\n")
	for name, tc := range map[string]struct {
		file []byte
		want string
		err  error
	}{
		"raised":                {file: withMeta(meta), want: `{"Index":1000,"Term":2}`},
		"never lowered":         {file: withMeta(`{"Index":2000}`), want: `{"Index":2000}`},
		"unknown members":       {file: withMeta(`{"A":{"Index":1},"Index":7,"Z":18446744073709551615}`), want: `{"A":{"Index":1},"Index":1000,"Z":18446744073709551615}`},
		"sums in another order": {file: withSums(second + first + "\n"), want: `{"Index":1000,"Term":2}`},
		"no index":              {file: withMeta(`{}`), err: consuldata.ErrDamaged},
		"null":                  {file: withMeta(`null`), err: consuldata.ErrDamaged},
		"huge metadata":         {file: withMeta(meta + strings.Repeat(" ", 1<<20)), err: consuldata.ErrDamaged},
		"of Holdfast":           {file: withMeta(`{"Format":"holdfast","Index":7}`), err: consuldata.ErrHoldfast},
		"damaged state":         {file: withSums(sumsOf(meta, "other")), err: consuldata.ErrDamaged},
		"damaged metadata":      {file: withSums(sumsOf("{}", state)), err: consuldata.ErrDamaged},
		"no sums":               {file: pack("meta.json", meta, "state.bin", state), err: consuldata.ErrDamaged},
		"a further file":        {file: withSums(sumsOf(meta, state), "more", ""), err: consuldata.ErrForeign},
		"another order":         {file: pack("state.bin", state, "meta.json", meta), err: consuldata.ErrForeign},
		"not an archive":        {file: []byte("[]"), err: consuldata.ErrDamaged},
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := reindex(t, tc.file, 1000); got != tc.want || !errors.Is(err, tc.err) {
				t.Errorf("got %s, %v, want %s, %v", got, err, tc.want, tc.err)
			}
		})
	}
}

func TestReindexRefusesEveryTruncation(t *testing.T) {
	file := consuldatatest.Archive([]byte(`{"Index":7}`), []byte("state"))
	for n := range len(file) {
		if _, err := reindex(t, file[:n], 1000); err == nil {
			t.Errorf("%d of %d bytes were accepted", n, len(file))
		}
	}
}

func TestRefusedReindexLeavesNoArchive(t *testing.T) {
	refusal := errors.New("the move has changed")
	var out bytes.Buffer
	file := consuldatatest.Archive([]byte(`{"Index":7}`), []byte("state"))
	if err := consuldata.Reindex(&out, bytes.NewReader(file), 1000, func() error { return refusal }); !errors.Is(err, refusal) {
		t.Errorf("got %v, want the refusal", err)
	}
	if _, err := reindex(t, out.Bytes(), 1000); err == nil {
		t.Error("what was written is a complete archive")
	}
}

func FuzzReindex(f *testing.F) {
	f.Add(consuldatatest.Snapshot(), []byte(`{"Index":7}`), uint64(1<<40))
	f.Add([]byte("state"), []byte(`{"index":9,"Index":null}`), uint64(0))
	f.Fuzz(func(t *testing.T, data, meta []byte, index uint64) {
		// reindex makes the assertions. Random data is rarely an archive, so it is also used as the content of one.
		_, _ = reindex(t, data, index)
		_, _ = reindex(t, consuldatatest.Archive(meta, data), index)
	})
}
