// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package backup

import (
	"archive/tar"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"hash"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/checksum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Names of the files, in their order.
const (
	metaName  = "meta.json"
	stateName = "state.bin"
	sumsName  = "SHA256SUMS"
)

// exportChunkSize is the number of bytes exported at a time.
const exportChunkSize = 256 << 10

// Write streams an archive with one export for each of m.Partitions, whose names and terms the caller must set. The
// archive is complete only if Write returns nil. The caller is responsible for syncing it.
func Write(w io.Writer, m Meta, exports []*kv.Export) error {
	for i, e := range exports {
		p := &m.Partitions[i]
		p.Index, p.Keys, p.Size, p.Rows, p.RowBytes = e.Index, e.Keys, e.Size, e.Rows, e.RowBytes
		p.CatalogRows, p.CatalogBytes = e.CatalogRows, e.CatalogBytes
		p.ACLRows, p.ACLBytes, p.QueryRows, p.QueryBytes = e.ACLRows, e.ACLBytes, e.QueryRows, e.QueryBytes
	}
	m.complete()
	meta, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return err
	}
	all := sha256.New()
	// Values are opaque and often already compressed, so favor speed.
	zip, err := gzip.NewWriterLevel(io.MultiWriter(w, all), gzip.BestSpeed)
	if err != nil {
		return err
	}
	a := archiver{tar: tar.NewWriter(zip), m: &m}
	if err := a.file(metaName, int64(len(meta)), func(w io.Writer) error { _, err := w.Write(meta); return err }); err != nil {
		return err
	}
	if err := a.file(stateName, m.Size, func(w io.Writer) error { return export(w, exports) }); err != nil {
		return err
	}
	sums := a.sums
	if err := a.file(sumsName, int64(len(sums)), func(w io.Writer) error { _, err := w.Write(sums); return err }); err != nil {
		return err
	}
	if err := a.tar.Close(); err != nil {
		return err
	}
	if err := zip.Close(); err != nil {
		return err
	}
	_, err = w.Write(checksum.Of(all.Sum(nil)))
	return err
}

func export(w io.Writer, exports []*kv.Export) error {
	buf := make([]byte, 0, exportChunkSize+exportChunkSize/4)
	for _, e := range exports {
		for more := true; more; {
			var err error
			if buf, more, err = e.Next(buf[:0], exportChunkSize); err != nil {
				return err
			}
			if _, err := w.Write(buf); err != nil {
				return err
			}
		}
		e.Close()
	}
	return nil
}

// archiver writes the files of a tar and the lines of their sums.
type archiver struct {
	tar  *tar.Writer
	m    *Meta
	sums []byte
}

func (a *archiver) file(name string, size int64, contents func(io.Writer) error) error {
	h := tar.Header{Typeflag: tar.TypeReg, Name: name, Size: size, Mode: 0o600, ModTime: a.m.Created}
	if err := a.tar.WriteHeader(&h); err != nil {
		return err
	}
	sum := sha256.New()
	if err := contents(io.MultiWriter(a.tar, sum)); err != nil {
		return fmt.Errorf("writing %s of the archive: %w", name, err)
	}
	a.sums = append(a.sums, sumLine(sum, name)...)
	return nil
}

func sumLine(sum hash.Hash, name string) string { return fmt.Sprintf("%x  %s\n", sum.Sum(nil), name) }
