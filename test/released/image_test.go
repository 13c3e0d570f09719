// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"regexp"
	"strconv"

	"golang.org/x/sys/unix"
)

// Disk images are sparse. An archive stores an image as one entry per non-zero piece, with PAX records for the piece's
// offset and the image's size.
const (
	large        = 1 << 30
	piece        = 1 << 20
	offsetRecord = "HOLDFAST.offset"
	sizeRecord   = "HOLDFAST.size"
)

// mountPoint matches the path in obsolete copies of the superblock, which remain in the journal of an unmounted disk.
var mountPoint = regexp.MustCompile(regexp.QuoteMeta(os.TempDir()) + `/TestCluster[\w./]+\x00`)

func packImage(w *tar.Writer, path, name string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	zeros, b := make([]byte, piece), make([]byte, piece)
	for at := int64(0); ; at += piece {
		data, err := unix.Seek(int(f.Fd()), at, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return nil // the rest of the file is a hole
		}
		if err != nil {
			return err
		}
		at = data / piece * piece
		n, err := f.ReadAt(b, at)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if bytes.Equal(b[:n], zeros[:n]) {
			continue
		}
		for _, stale := range mountPoint.FindAll(b[:n], -1) {
			clear(stale)
		}
		err = w.WriteHeader(&tar.Header{Name: name, Typeflag: tar.TypeReg, Mode: 0o600, Size: int64(n), PAXRecords: map[string]string{
			offsetRecord: strconv.FormatInt(at, 10), sizeRecord: strconv.FormatInt(info.Size(), 10),
		}})
		if err == nil {
			_, err = w.Write(b[:n])
		}
		if err != nil {
			return err
		}
	}
}

func unpackImage(path string, h *tar.Header, b []byte) error {
	at, err1 := strconv.ParseInt(h.PAXRecords[offsetRecord], 10, 64)
	size, err2 := strconv.ParseInt(h.PAXRecords[sizeRecord], 10, 64)
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err := errors.Join(err1, err2, err); err != nil {
		return err
	}
	_, err = f.WriteAt(b, at)
	return errors.Join(err, f.Truncate(size), f.Close())
}
