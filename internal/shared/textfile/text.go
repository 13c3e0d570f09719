// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package textfile reads the files that people write: configurations, specs, keys. They come as editors,
// Windows and shells save them, and what is wrong with one is told by its line, column and field.
//
// Documents are parsed into one tree with positions, Value: JSON here, HCL in package hcltext. A Decoder fills
// structs from it.
//
// What programs write for themselves, and what a user only stores, is not read here.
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

// Error is what is wrong with a text, and where. It never repeats a value: that may be a secret.
type Error struct {
	File         string // empty where the text is in no file
	Line, Column int    // from 1; the column counts characters
	Field        string // as "stores.0.path"; empty where it is no field's
	What         string
}

// Error reads as "file:line:column: field: what".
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

// In is err with the name of its file, where it is an Error.
func In(file string, err error) error {
	if e, ok := errors.AsType[*Error](err); ok {
		named := *e
		named.File = file
		return &named
	}
	return err
}

// Read reads a file of text, of limit bytes at most.
func Read(path string, limit int64) ([]byte, error) { return open(path, limit, ReadFrom) }

// ReadFrom is Read for a file that is open already.
func ReadFrom(r io.Reader, path string, limit int64) ([]byte, error) {
	b, err := all(r, path, limit)
	if err != nil {
		return nil, err
	}
	text, err := Text(b)
	return text, In(path, err)
}

// ReadKeys is Read for keys and certificates. What stands around them may be in any encoding: a comment, a name.
func ReadKeys(path string, limit int64) ([]byte, error) { return open(path, limit, ReadKeysFrom) }

// ReadKeysFrom is ReadKeys for a file that is open already.
func ReadKeysFrom(r io.Reader, path string, limit int64) ([]byte, error) {
	b, err := all(r, path, limit)
	return Unmarked(b), err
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

// Text is Unmarked, where the text is one in UTF-8.
func Text(b []byte) ([]byte, error) {
	b = Unmarked(b)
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

// Unmarked is b without a byte-order mark, and with lines that end as they do here. Where the mark is that of
// UTF-16, which PowerShell's > writes, it is in UTF-8 afterwards.
func Unmarked(b []byte) []byte {
	switch {
	case bytes.HasPrefix(b, []byte("\xef\xbb\xbf")):
		b = b[3:]
	case bytes.HasPrefix(b, []byte("\xff\xfe")):
		b = fromUTF16(b[2:], binary.LittleEndian)
	case bytes.HasPrefix(b, []byte("\xfe\xff")):
		b = fromUTF16(b[2:], binary.BigEndian)
	}
	b = bytes.ReplaceAll(b, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(b, []byte("\r"), []byte("\n")) // else a comment at the beginning would take in all the rest
}

func fromUTF16(b []byte, order binary.ByteOrder) []byte {
	units := make([]uint16, len(b)/2)
	for i := range units {
		units[i] = order.Uint16(b[2*i:])
	}
	text := []byte(string(utf16.Decode(units)))
	if len(b)%2 != 0 {
		text = append(text, 0xff) // half a character is as wrong here as in UTF-8
	}
	return text
}

// at is an error at an offset of a text.
func at(text []byte, offset int) *Error {
	before := text[:min(offset, len(text))]
	return &Error{Line: 1 + bytes.Count(before, []byte("\n")), Column: 1 + utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:])}
}
