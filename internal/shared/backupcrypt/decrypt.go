// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package backupcrypt

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"filippo.io/age"
)

// Errors of decryption. An error of the underlying reader is returned as it is, so that a failed download is not mistaken
// for damage.
var (
	// ErrNoIdentity means that the file is encrypted and the key is empty.
	ErrNoIdentity = errors.New("the snapshot is encrypted")
	// ErrWrongIdentity means that no key matches. A damaged header can look the same.
	ErrWrongIdentity = errors.New("the snapshot is not encrypted to this identity")
	// ErrDamaged means that the file was changed or truncated.
	ErrDamaged = errors.New("the encrypted snapshot is damaged")
)

const (
	magic = "age-encryption.org/"
	// maxHeader has room for several hundred post-quantum recipients.
	maxHeader = 1 << 20
)

// Detect reports whether r is encrypted. The returned reader, whole, yields all of r, including the bytes that Detect has
// read.
func Detect(r io.Reader) (encrypted bool, whole io.Reader, err error) {
	start, err := io.ReadAll(io.LimitReader(r, int64(len(magic))))
	return string(start) == magic, io.MultiReader(bytes.NewReader(start), r), err
}

// Header returns the header of an encrypted file, which is not secret.
func Header(r io.Reader) ([]byte, error) {
	src := &source{r: io.LimitReader(r, maxHeader)}
	header, err := age.ExtractHeader(src)
	return header, src.classify(err)
}

// Decrypt returns the plaintext of r, which may be unencrypted. The plaintext is complete only if reading it ends with io.EOF.
func Decrypt(r io.Reader, key Key) (io.Reader, error) {
	encrypted, r, err := Detect(r)
	if err != nil || !encrypted {
		return r, err
	}
	identities, err := key.identities()
	if err != nil {
		return nil, err
	}
	src := &source{r: r}
	plain, err := age.Decrypt(src, identities...)
	if err != nil {
		return nil, src.classify(err)
	}
	return &plaintext{r: plain, src: src}, nil
}

// DecryptFile is Decrypt with random access. The plaintext is never written to a disk.
func DecryptFile(f *os.File, key Key) (*io.SectionReader, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	encrypted, _, err := Detect(io.NewSectionReader(f, 0, int64(len(magic))))
	if err != nil || !encrypted {
		return io.NewSectionReader(f, 0, info.Size()), err
	}
	identities, err := key.identities()
	if err != nil {
		return nil, err
	}
	src := &source{at: f}
	plain, size, err := age.DecryptReaderAt(src, info.Size(), identities...)
	if err != nil {
		return nil, src.classify(err)
	}
	return io.NewSectionReader(&plaintext{at: plain, src: src}, 0, size), nil
}

// source reads the ciphertext, either sequentially or with random access, and records a failure of the underlying reader.
type source struct {
	r      io.Reader
	at     io.ReaderAt
	failed atomic.Pointer[error]
}

func (s *source) Read(b []byte) (int, error)              { return s.record(s.r.Read(b)) }
func (s *source) ReadAt(b []byte, off int64) (int, error) { return s.record(s.at.ReadAt(b, off)) }

func (s *source) record(n int, err error) (int, error) {
	if err != nil && err != io.EOF { //nolint:errorlint // only io.EOF itself is the end
		s.failed.Store(new(err))
	}
	return n, err
}

// classify converts an error of age, which may be nil, to one of this package.
func (s *source) classify(err error) error {
	if err == nil {
		return nil
	}
	if failed := s.failed.Load(); failed != nil {
		return *failed
	}
	if _, ok := errors.AsType[*age.NoIdentityMatchError](err); ok {
		return ErrWrongIdentity
	}
	return fmt.Errorf("%w: %.200s", ErrDamaged, err.Error()) // not wrapped: it may be io.EOF
}

// plaintext wraps age's sequential or random-access reader, and classifies its errors.
type plaintext struct {
	r   io.Reader
	at  io.ReaderAt
	src *source
}

func (p *plaintext) Read(b []byte) (int, error)              { return p.result(p.r.Read(b)) }
func (p *plaintext) ReadAt(b []byte, off int64) (int, error) { return p.result(p.at.ReadAt(b, off)) }

func (p *plaintext) result(n int, err error) (int, error) {
	if err == io.EOF { //nolint:errorlint // only io.EOF itself is the end
		return n, err
	}
	return n, p.src.classify(err)
}
