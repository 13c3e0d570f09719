// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package upload

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// Kind is the type of an entry.
type Kind string

// Kinds of entries.
const (
	File      Kind = "file"
	Directory Kind = "directory"
	Link      Kind = "link"
)

// Entry is a file, a directory or a symbolic link.
type Entry struct {
	// Name is relative to the step's path, with slashes. "." is that path itself.
	Name string      `json:"name"`
	Kind Kind        `json:"kind"`
	Mode fs.FileMode `json:"mode,omitempty"` // permissions; a link has none
	Size int64       `json:"size,omitempty"` // of a file
	// Content is the hexadecimal SHA-256 of a file, or the target of a link.
	Content string `json:"content,omitempty"`
}

// Manifest describes an upload. A directory precedes its entries. It has no times, owners or local paths, so every copy
// of the same files has the same manifest.
type Manifest []Entry

// MaxEntries limits the files, directories and links of one step.
const MaxEntries = 200_000

const (
	maxManifest   = 64 << 20
	manifestMagic = "holdfast-upload 1 "
	headerSize    = len(manifestMagic) + len("00000000\n")
)

var errManifest = errors.New("the manifest of the upload is invalid")

// encode returns a header with the length of the rest, and five fields for each entry. Each field ends with a NUL byte. A
// change of this encoding changes every sum, which runs the steps again and rebuilds the images.
//
//	holdfast-upload 1 00000084\n
//	name␀ kind␀ mode in octal␀ size␀ content␀ …
func (m Manifest) encode() []byte {
	b := make([]byte, headerSize)
	for _, e := range m {
		b = fmt.Appendf(b, "%s\x00%s\x00%o\x00%d\x00%s\x00", e.Name, e.Kind, uint32(e.Mode), e.Size, e.Content)
	}
	copy(b, fmt.Sprintf("%s%08d\n", manifestMagic, len(b)-headerSize))
	return b
}

func sumOf(encoded []byte) string {
	sum := sha256.Sum256(encoded)
	return hex.EncodeToString(sum[:])
}

// readManifest reads a manifest and nothing after it. It also returns the encoded form.
func readManifest(r io.Reader) (Manifest, []byte, error) {
	header := make([]byte, headerSize)
	if _, err := io.ReadFull(r, header); err != nil {
		return nil, nil, fmt.Errorf("read the manifest: %w", err)
	}
	digits, ok := strings.CutPrefix(string(header), manifestMagic)
	size, err := strconv.ParseUint(strings.TrimSuffix(digits, "\n"), 10, 32)
	if !ok || err != nil || size > maxManifest {
		return nil, nil, fmt.Errorf("%w: it starts with %q", errManifest, header)
	}
	encoded := make([]byte, headerSize+int(size))
	copy(encoded, header)
	if _, err := io.ReadFull(r, encoded[headerSize:]); err != nil {
		return nil, nil, fmt.Errorf("read the manifest: %w", err)
	}
	m, err := decodeEntries(string(encoded[headerSize:]))
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errManifest, err)
	}
	return m, encoded, nil
}

func decodeEntries(text string) (Manifest, error) {
	var fields [5]string
	count := min(strings.Count(text, "\x00")/len(fields), MaxEntries)
	m, kinds := make(Manifest, 0, count), make(map[string]Kind, count)
	for text != "" {
		for i := range fields {
			var ok bool
			if fields[i], text, ok = strings.Cut(text, "\x00"); !ok {
				return nil, io.ErrUnexpectedEOF
			}
		}
		mode, modeErr := strconv.ParseUint(fields[2], 8, 9)
		size, sizeErr := strconv.ParseUint(fields[3], 10, 62)
		if err := errors.Join(modeErr, sizeErr); err != nil {
			return nil, err
		}
		e := Entry{Name: fields[0], Kind: Kind(fields[1]), Mode: fs.FileMode(mode), Size: int64(size), Content: fields[4]}
		if !e.valid() || !e.follows(kinds) {
			return nil, fmt.Errorf("the entry %q is malformed or out of place", e.Name)
		}
		if len(m) == MaxEntries {
			return nil, fmt.Errorf("it has more than %d entries", MaxEntries)
		}
		kinds[e.Name] = e.Kind
		m = append(m, e)
	}
	return m, nil
}

func (e Entry) valid() bool {
	switch {
	case !fs.ValidPath(e.Name):
		return false
	case e.Kind == File:
		return IsSum(e.Content)
	case e.Kind == Link:
		return e.Content != "" && e.Name != "."
	}
	return e.Kind == Directory
}

// follows reports whether the entry is new, and lies in a directory among the earlier ones.
func (e Entry) follows(earlier map[string]Kind) bool {
	if e.Name == "." {
		return len(earlier) == 0
	}
	parent := path.Dir(e.Name)
	implied := parent == "." && earlier["."] == ""
	return earlier[e.Name] == "" && (implied || earlier[parent] == Directory)
}

// IsSum reports whether a text is a SHA-256 in lower-case hexadecimal digits.
func IsSum(text string) bool {
	return len(text) == 2*sha256.Size && strings.Trim(text, "0123456789abcdef") == ""
}

// bytesOf returns the total size of the entries with the given indexes.
func (m Manifest) bytesOf(indexes []int) (total int64) {
	for _, i := range indexes {
		total += m[i].Size
	}
	return total
}

func mebibytes(n int64) string { return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20)) }
