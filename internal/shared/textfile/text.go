// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package textfile reads files that people write, such as configurations, specs and keys. It accepts the encodings and
// line endings that editors, Windows and shells produce, and reports errors by line, column and field.
//
// Documents are parsed into one tree with positions, Value: JSON here, HCL in package hcltext. A Decoder fills structs
// from it.
//
// The package is not for files that programs write for their own use, or for data that users merely store.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Error is a mistake in a text, with its position. It never quotes a value, which may be a secret.
type Error struct {
	File         string // empty if the text is not from a file
	Line, Column int    // 1-based; the column counts characters
	Field        string // such as "stores.0.path"; empty if no field is concerned
	What         string
}

// Error formats e as "file:line:column: field: what".
func (e *Error) Error() string {
	var parts []string
	if e.File != "" {
		parts = append(parts, fmt.Sprintf("%s:%d:%d", e.File, e.Line, e.Column))
	} else {
		parts = append(parts, fmt.Sprintf("line %d, column %d", e.Line, e.Column))
	}
	if e.Field != "" {
		parts = append(parts, e.Field)
	}
	return strings.Join(append(parts, e.What), ": ")
}

// In adds a file name to err if it is an *Error.
func In(file string, err error) error {
	if e, ok := errors.AsType[*Error](err); ok {
		named := *e
		named.File = file
		return &named
	}
	return err
}

// Read reads a text file of at most limit bytes, and normalizes it as Text does.
func Read(path string, limit int64) ([]byte, error) { return open(path, limit, ReadFrom) }

// ReadFrom is like Read for an open file.
func ReadFrom(r io.Reader, path string, limit int64) ([]byte, error) {
	b, err := all(r, path, limit)
	if err != nil {
		return nil, err
	}
	text, err := Text(b)
	return text, In(path, err)
}

// ReadKeys is like Read for keys and certificates. It does not require UTF-8, because the comments and names around
// them may be in any encoding.
func ReadKeys(path string, limit int64) ([]byte, error) { return open(path, limit, ReadKeysFrom) }

// ReadKeysFrom is like ReadKeys for an open file.
func ReadKeysFrom(r io.Reader, path string, limit int64) ([]byte, error) {
	b, err := all(r, path, limit)
	return Normalize(b), err
}

func open(path string, limit int64, read func(io.Reader, string, int64) ([]byte, error)) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // read only
	return read(f, path, limit)
}

func all(r io.Reader, path string, limit int64) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err == nil && int64(len(b)) > limit {
		return nil, fmt.Errorf("%s is larger than %d bytes", path, limit)
	}
	return b, err
}

// Text strips a byte-order mark and normalizes line endings. It returns an error unless the result is UTF-8 text.
func Text(b []byte) ([]byte, error) {
	b = Normalize(b)
	for i := 0; i < len(b); {
		r, size := utf8.DecodeRune(b[i:])
		if r == 0 || r == utf8.RuneError && size == 1 {
			e := at(b, i)
			e.What = "this is not UTF-8 text: save the file as UTF-8"
			return nil, e
		}
		i += size
	}
	return b, nil
}

// Normalize removes a byte-order mark from b and converts its line endings to "\n". It converts UTF-16 with a byte-order
// mark, which PowerShell's > writes, to UTF-8.
func Normalize(b []byte) []byte {
	switch {
	case bytes.HasPrefix(b, []byte("\xef\xbb\xbf")):
		b = b[3:]
	case bytes.HasPrefix(b, []byte("\xff\xfe")):
		b = fromUTF16(b[2:], binary.LittleEndian)
	case bytes.HasPrefix(b, []byte("\xfe\xff")):
		b = fromUTF16(b[2:], binary.BigEndian)
	}
	b = bytes.ReplaceAll(b, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(b, []byte("\r"), []byte("\n")) // otherwise a leading comment would extend over the whole file
}

func fromUTF16(b []byte, order binary.ByteOrder) []byte {
	units := make([]uint16, len(b)/2)
	for i := range units {
		units[i] = order.Uint16(b[2*i:])
	}
	text := []byte(string(utf16.Decode(units)))
	if len(b)%2 != 0 {
		text = append(text, 0xff) // keep a truncated character invalid in UTF-8
	}
	return text
}

// at returns an Error positioned at a byte offset in text.
func at(text []byte, offset int) *Error {
	before := text[:min(offset, len(text))]
	return &Error{Line: 1 + bytes.Count(before, []byte("\n")), Column: 1 + utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:])}
}
