// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package backup

import (
	"archive/tar"
	"bufio"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/checksum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
)

// maxSmallFile bounds meta.json and SHA256SUMS. Releases up to 0.6.0 accept 1 MiB, which fits about 15,000 revoked certificates.
const maxSmallFile = 4 << 20

// raftSnapshotMagic starts the state.bin of a raft snapshot (package kv), which is easily mistaken for an archive.
const raftSnapshotMagic = "HFKVSNAP"

// A Visitor receives an archive's contents as they are read, before the archive has been verified. If one of its
// functions returns an error, Read stops and returns that error unwrapped. Either function may be nil.
type Visitor struct {
	// Meta is called once, first.
	Meta func(*Meta) error
	// Key is called for every key, ordered by partition and key. The entry and its kv export encoding are valid only
	// during the call. An entry with an empty key is one of Partition.Rows.
	Key func(p *Partition, e *kv.Entry, encoded []byte) error
}

// Read reads and verifies a whole archive. Except for errors from r and v, its errors wrap ErrForeign, ErrVersion or
// ErrDamaged.
func Read(r io.Reader, v Visitor) (*Meta, error) {
	buffered := bufio.NewReader(r)
	head, err := buffered.Peek(len(raftSnapshotMagic))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("reading the archive: %w", err)
	}
	if string(head) == raftSnapshotMagic {
		return nil, fmt.Errorf("%w, but a raft snapshot from a store: run `holdfast snapshot salvage` on that store, and use the file that it writes", ErrForeign)
	}
	switch encrypted, whole, err := backupcrypt.Detect(buffered); {
	case err != nil:
		return nil, fmt.Errorf("reading the archive: %w", err)
	case encrypted:
		return nil, fmt.Errorf("%w until it is decrypted: pass -identity-file to holdfast snapshot, or run age -d", ErrForeign)
	default:
		r = whole
	}
	u := checksum.NewReader(r)
	zip, err := gzip.NewReader(u)
	if err != nil {
		return nil, classifyError(u, err, ErrForeign)
	}
	a := &unarchiver{tar: tar.NewReader(zip), end: u}
	m, err := a.all(v)
	if err != nil {
		return nil, err
	}
	// No data may follow the tar stream. Reading to EOF also verifies the seal.
	switch n, err := io.ReadFull(zip, make([]byte, 1)); {
	case n > 0:
		return nil, fmt.Errorf("%w: unexpected data after its last file", checksum.ErrDamaged)
	case !errors.Is(err, io.EOF):
		return nil, classifyError(u, err, checksum.ErrDamaged)
	}
	return m, nil
}

// Verify is Read without a visitor.
func Verify(r io.Reader) (*Meta, error) { return Read(r, Visitor{}) }

// ReadFile is like Read, but checks for the seal first, so that it rejects a truncated file without reading all of it.
func ReadFile(f io.ReadSeeker, v Visitor) (*Meta, error) {
	var end [checksum.Size]byte
	if at, err := f.Seek(-int64(checksum.Size), io.SeekEnd); err == nil && at > 0 {
		if _, err := io.ReadFull(f, end[:]); err != nil {
			return nil, err
		}
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	if checksum.Is(end[:]) {
		return Read(f, v)
	}
	// A foreign or newer archive need not have a seal. Read the metadata to report those cases instead of truncation.
	_, err := Read(f, Visitor{Meta: func(*Meta) error { return checksum.ErrTruncated }})
	return nil, err
}

// ReadMeta returns the metadata of a file that is exactly as it was written, which its seal proves. It does not decompress the
// keys, so it misses a mistake of the writer. That suffices only if the file's recipient calls Read.
func ReadMeta(f io.ReadSeeker) (*Meta, error) {
	var meta *Meta
	found := errors.New("the metadata was read")
	_, err := ReadFile(f, Visitor{Meta: func(m *Meta) error {
		meta = m
		return found
	}})
	if !errors.Is(err, found) {
		return nil, err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	if _, err := io.Copy(io.Discard, checksum.NewReader(f)); err != nil {
		return nil, err
	}
	return meta, nil
}

// classifyError converts an error from decoding u to the error that Read returns. class is the error to wrap if no more specific
// cause is known.
func classifyError(u *checksum.Reader, err, class error) error {
	switch {
	case errors.Is(err, checksum.ErrDamaged), u.Failed() != nil:
		return err
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("%w: it is truncated", class)
	}
	return fmt.Errorf("%w: %w", class, err)
}

// unarchiver reads the files of a tar in their order.
type unarchiver struct {
	tar  *tar.Reader
	end  *checksum.Reader
	sums string
}

func (a *unarchiver) all(v Visitor) (*Meta, error) {
	b, err := a.small(metaName, ErrForeign)
	if err != nil {
		return nil, err
	}
	m, err := parseMeta(b)
	if err != nil {
		return nil, err
	}
	if v.Meta != nil {
		if err := v.Meta(&m); err != nil {
			return nil, err
		}
	}
	if err := a.state(&m, v); err != nil {
		return nil, err
	}
	want := a.sums
	sums, err := a.small(sumsName, checksum.ErrDamaged)
	if err != nil {
		return nil, err
	}
	if string(sums) != want {
		return nil, fmt.Errorf("%w: its files do not match the checksums in its %s", checksum.ErrDamaged, sumsName)
	}
	if h, err := a.tar.Next(); err == nil {
		return nil, fmt.Errorf("%w: it has an unexpected file %.80q", checksum.ErrDamaged, h.Name)
	} else if !errors.Is(err, io.EOF) {
		return nil, classifyError(a.end, err, checksum.ErrDamaged)
	}
	return &m, nil
}

// next advances to the next file, which must have the given name, and returns its size. Names are never used as paths.
func (a *unarchiver) next(name string, class error) (int64, error) {
	h, err := a.tar.Next()
	switch {
	case err != nil:
		return 0, classifyError(a.end, err, class)
	case h.Name != name || h.Typeflag != tar.TypeReg:
		return 0, fmt.Errorf("%w: it has %.80q where %s should be", class, h.Name, name)
	}
	return h.Size, nil
}

func (a *unarchiver) small(name string, class error) ([]byte, error) {
	size, err := a.next(name, class)
	if err != nil {
		return nil, err
	}
	if size > maxSmallFile {
		return nil, fmt.Errorf("%w: its %s has %d bytes", class, name, size)
	}
	b := make([]byte, size)
	if _, err := io.ReadFull(a.tar, b); err != nil {
		return nil, classifyError(a.end, err, class)
	}
	sum := sha256.New()
	sum.Write(b)
	a.sums += sumLine(sum, name)
	return b, nil
}

// state reads the keys.
func (a *unarchiver) state(m *Meta, v Visitor) error {
	size, err := a.next(stateName, checksum.ErrDamaged)
	if err != nil {
		return err
	}
	if size != m.Size {
		return fmt.Errorf("%w: its %s has %d bytes, but %d according to its %s", checksum.ErrDamaged, stateName, size, m.Size, metaName)
	}
	sum := sha256.New()
	r := io.TeeReader(a.tar, sum)
	for i := range m.Partitions {
		p := &m.Partitions[i]
		keys := kv.NewExportedReader(io.LimitReader(r, p.Size))
		n, rows := int64(0), int64(0)
		for {
			e, encoded, err := keys.Next()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				return classifyError(a.end, err, checksum.ErrDamaged)
			}
			if e.Key == "" {
				rows++
			} else {
				n++
			}
			if v.Key == nil {
				continue
			}
			if err := v.Key(p, &e, encoded); err != nil {
				return err
			}
		}
		if n != p.Keys || rows != p.Rows {
			return fmt.Errorf("%w: the partition %q has %d keys and %d other rows, but %d and %d according to its %s", checksum.ErrDamaged, p.Name, n, rows, p.Keys, p.Rows, metaName)
		}
	}
	a.sums += sumLine(sum, stateName)
	return nil
}
