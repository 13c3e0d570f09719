// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package backupcrypt

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"filippo.io/age"
)

func keyPair(t testing.TB) (Identity, string) {
	t.Helper()
	id, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	return Identity(id.String()), id.Recipient().String()
}

func encrypt(t testing.TB, plain []byte, recipients ...string) ([]byte, *Encrypter) {
	t.Helper()
	e, err := NewEncrypter(recipients)
	if err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if err := e.Encrypt(&b, func(w io.Writer) error { _, err := w.Write(plain); return err }); err != nil {
		t.Fatal(err)
	}
	return b.Bytes(), e
}

func readAll(r io.Reader, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

func TestDecrypt(t *testing.T) {
	plain := bytes.Repeat([]byte("a secret value "), 10_000) // three chunks
	first, to1 := keyPair(t)
	second, to2 := keyPair(t)
	other, _ := keyPair(t)
	hybrid, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	file, e := encrypt(t, plain, to1, to2)
	postQuantum, _ := encrypt(t, plain, hybrid.Recipient().String(), hybrid.Recipient().String())
	unencrypted, _ := encrypt(t, plain)
	header, err := Header(bytes.NewReader(file))
	if err != nil || bytes.Contains(file, []byte("secret")) {
		t.Fatalf("the file is not encrypted: %v", err)
	}
	fileKey, err := second.FileKey(header)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := other.FileKey(header); !errors.Is(err, ErrWrongIdentity) {
		t.Errorf("the file key with another identity: %v", err)
	}
	flipped := bytes.Clone(file)
	flipped[len(file)/2] ^= 1
	for name, tc := range map[string]struct {
		file []byte
		key  Key
		want error
	}{
		"first recipient":     {file, first, nil},
		"identity file":       {file, "  # old\r\n  " + other + "\r\n\n  " + second, nil},
		"post-quantum":        {postQuantum, Identity(hybrid.String()), nil},
		"file key":            {file, fileKey, nil},
		"the writer's key":    {file, e.key, nil},
		"unencrypted":         {unencrypted, Identity(""), nil},
		"unencrypted, key":    {unencrypted, first, nil},
		"no identity":         {file, Identity(""), ErrNoIdentity},
		"no file key":         {file, FileKey(nil), ErrNoIdentity},
		"other identity":      {file, other, ErrWrongIdentity},
		"invalid identity":    {file, first + "X", errIdentity},
		"flipped bit":         {flipped, first, ErrDamaged},
		"cut in the header":   {file[:40], first, ErrDamaged},
		"cut after it":        {header, first, ErrDamaged},
		"cut between chunks":  {file[:len(header)+16+64<<10+16], first, ErrDamaged},
		"cut before the end":  {file[:len(file)-1], first, ErrDamaged},
		"bytes after the end": {append(bytes.Clone(file), 0), first, ErrDamaged},
	} {
		path := filepath.Join(t.TempDir(), "snap")
		if err := os.WriteFile(path, tc.file, 0o600); err != nil {
			t.Fatal(err)
		}
		f, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = f.Close() })
		for how, read := range map[string]func() ([]byte, error){
			"stream": func() ([]byte, error) { return readAll(Decrypt(bytes.NewReader(tc.file), tc.key)) },
			"file":   func() ([]byte, error) { return readAll(DecryptFile(f, tc.key)) },
		} {
			if got, err := read(); !errors.Is(err, tc.want) || errors.Is(err, io.EOF) || err == nil && !bytes.Equal(got, plain) {
				t.Errorf("%s as a %s: %d bytes, %v; want %v", name, how, len(got), err, tc.want)
			}
		}
	}
	// A restore skips damaged backups, so a broken download must not look like one.
	for _, n := range []int{5, 40, len(header) + 5, len(file) - 1} {
		_, err := readAll(Decrypt(io.MultiReader(bytes.NewReader(file[:n]), iotest.ErrReader(io.ErrUnexpectedEOF)), first))
		if !errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, ErrDamaged) {
			t.Errorf("a download that breaks after %d bytes: %v", n, err)
		}
	}
}

func TestInvalidKeysAreNotQuoted(t *testing.T) {
	id, to := keyPair(t)
	hybrid, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	for _, bad := range []string{"", string(id), to[:len(to)-1], to + " " + to, "# comment\n" + to, hybrid.Recipient().String()} {
		if err := CheckRecipients([]string{to, bad}); err == nil || strings.Contains(err.Error(), string(id[20:])) {
			t.Errorf("recipient %.20q: %v", bad, err)
		}
	}
	for _, bad := range []Identity{"", Identity(to), id[:len(id)-1]} {
		if err := bad.Check(); !errors.Is(err, errIdentity) {
			t.Errorf("identity %.10q: %v", string(bad), err)
		}
	}
	if text := fmt.Sprintf("%v %q %#v", id, id, struct{ ID Identity }{id}); strings.Contains(text, "SECRET") {
		t.Errorf("an identity is printed: %s", text)
	}
}

func FuzzDecrypt(f *testing.F) {
	id, to := keyPair(f)
	file, _ := encrypt(f, []byte("value"), to)
	f.Add(file[len(magic):])
	f.Fuzz(func(t *testing.T, b []byte) {
		got, err := readAll(Decrypt(strings.NewReader(magic+string(b)), id))
		if err == nil && string(got) != "value" || err != nil && !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrWrongIdentity) {
			t.Errorf("%q, %v", got, err)
		}
	})
}

// A rotation replaces all recipients, and one identity file then opens the backups of both kinds.
func TestRotationToPostQuantumKeys(t *testing.T) {
	classicIdentity, classic := keyPair(t)
	hybrid, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	if err := CheckRecipients([]string{classic, hybrid.Recipient().String()}); err == nil || !strings.Contains(err.Error(), "-pq=false") {
		t.Errorf("both kinds together: got %v, want the remedy", err)
	}
	both := classicIdentity + "\n" + Identity(hybrid.String())
	for _, recipient := range []string{classic, hybrid.Recipient().String()} {
		file, _ := encrypt(t, []byte("data"), recipient)
		if _, err := Decrypt(bytes.NewReader(file), both); err != nil {
			t.Errorf("%.7s: %v", recipient, err)
		}
	}
}
