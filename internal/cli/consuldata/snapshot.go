// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consuldata

import (
	"archive/tar"
	"bufio"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

const (
	metaFile  = "meta.json"
	stateFile = "state.bin"
	sumsFile  = "SHA256SUMS"
)

// maxMeta limits how much of meta.json and SHA256SUMS is read. Valid files are far smaller.
const maxMeta = 1 << 20

// keyFunc receives a key of a snapshot, and the size of its value.
type keyFunc func(k *migrateproto.Key, size uint64) error

// readSnapshot calls key for each key, and fills in tables unless that is nil.
func readSnapshot(r io.Reader, key keyFunc, tables *Snapshot) error {
	unzipped, err := gzip.NewReader(r)
	if err != nil {
		return damaged(err)
	}
	archive := tar.NewReader(unzipped)
	sums, listed := map[string]string{}, ""
	var unread error // parse error in state.bin; a checksum mismatch takes precedence
	for {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return damaged(err)
		}
		hash := sha256.New()
		file := io.TeeReader(archive, hash)
		switch h.Name {
		case metaFile:
			err = readMeta(file, tables)
		case stateFile:
			err = readState(bufio.NewReaderSize(file, 64<<10), key, tables)
			if errors.Is(err, errMalformed) {
				unread, err = err, nil
			}
		case sumsFile:
			var b []byte
			if b, err = io.ReadAll(io.LimitReader(file, maxMeta)); err != nil {
				err = damaged(err)
			}
			listed = string(b)
		default:
			return fmt.Errorf("%w: it contains the unexpected file %.40q", ErrForeign, h.Name)
		}
		if err != nil {
			return err
		}
		if _, err := io.Copy(io.Discard, file); err != nil {
			return damaged(err)
		}
		sums[h.Name] = hex.EncodeToString(hash.Sum(nil))
	}
	if _, err := io.Copy(io.Discard, unzipped); err != nil { // gzip's own checksum is at the end
		return damaged(err)
	}
	for _, name := range []string{metaFile, stateFile} {
		switch {
		case sums[name] == "":
			return fmt.Errorf("%w: %s is missing", ErrDamaged, name)
		case !strings.Contains("\n"+listed, "\n"+sums[name]+"  "+name+"\n"):
			return fmt.Errorf("%w: the checksum of %s does not match", ErrDamaged, name)
		}
	}
	return unread
}

// readMeta reads meta.json. It rejects Holdfast's archives, which contain the same file names.
func readMeta(r io.Reader, tables *Snapshot) error {
	b, err := io.ReadAll(io.LimitReader(r, maxMeta))
	if err != nil {
		return damaged(err)
	}
	var m struct {
		Format string
		Index  uint64
	}
	if err := json.Unmarshal(b, &m); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrDamaged, metaFile, err)
	}
	if m.Format == "holdfast" {
		return ErrHoldfast
	}
	if tables != nil {
		tables.Index = m.Index
	}
	return nil
}

// readState reads the records of state.bin.
func readState(r *bufio.Reader, key keyFunc, tables *Snapshot) error {
	p := msgpackReader{r}
	if err := p.skip(); err != nil { // the header
		return err
	}
	for {
		record, err := r.ReadByte()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return damaged(err)
		case record == recordKey:
			var k migrateproto.Key
			var size uint64
			if k, size, err = p.key(); err == nil {
				err = key(&k, size)
			}
		case tables != nil:
			err = tables.read(p, record)
		default:
			err = p.skip()
		}
		if err != nil {
			return err
		}
	}
}

func damaged(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: it is truncated", ErrDamaged)
	}
	return fmt.Errorf("%w: %w", ErrDamaged, err)
}
