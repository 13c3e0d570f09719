// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package baddisk

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// A Harm is one of the FileFaults at an offset.
type Harm struct {
	Fault Fault
	At    int
	data  []byte // replaces the bytes there
}

func (h Harm) String() string { return fmt.Sprintf("%s at byte %d", h.Fault, h.At) }

// BlockSize is the extent of a ZeroedBlock.
const BlockSize = 4096

// badSector marks the place of a ReadError. As part of the content, it follows the file through renames and restarts, and
// disappears when it is overwritten, as a bad sector does.
const badSector = "\xbaSECTOR\xd5"

// CheckRead returns EIO if a range of a file has a ReadError.
func CheckRead(file io.ReaderAt, off, size int64) error {
	const margin = int64(len(badSector) - 1)
	from := max(off-margin, 0)
	content := make([]byte, off+size+margin-from)
	n, _ := file.ReadAt(content, from) // the caller's own read reports errors
	if bytes.Contains(content[:n], []byte(badSector)) {
		return syscall.EIO
	}
	return nil
}

// DrawHarm places a fault at a random offset. It avoids zero bytes, which fill unused space, and a final newline.
func DrawHarm(rnd *rand.Rand, f Fault, content []byte) Harm {
	used := len(bytes.TrimRight(content, "\x00\n"))
	if used == 0 {
		return newHarm(rnd, f, content, 0)
	}
	at := rnd.IntN(used)
	for content[at] == 0 {
		at = rnd.IntN(used)
	}
	return newHarm(rnd, f, content, at)
}

func newHarm(rnd *rand.Rand, f Fault, content []byte, at int) Harm {
	switch {
	case f == Deleted, f == Truncated:
		return Harm{Fault: f, At: at}
	case len(content) < len(badSector):
		return Harm{Fault: Truncated}
	case f == ReadError:
		return Harm{f, min(at, len(content)-len(badSector)), []byte(badSector)}
	case f == ZeroedBlock:
		at -= at % BlockSize
		return Harm{f, at, make([]byte, min(BlockSize, len(content)-at))}
	}
	return Harm{f, at, []byte{content[at] ^ 1<<rnd.IntN(8)}}
}

// ApplyTo changes a file of the operating system in place.
func (h Harm) ApplyTo(path string) error {
	if h.Fault == Deleted {
		return os.Remove(path)
	}
	if h.Fault == Truncated {
		return os.Truncate(path, int64(h.At))
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(h.data, int64(h.At))
	return errors.Join(err, f.Close())
}

// find returns the newest file of this kind under dir that has the marker.
func (f File) find(dir string) (path string, content []byte, err error) {
	paths, err := filepath.Glob(filepath.Join(dir, f.glob))
	if err != nil {
		return "", nil, err
	}
	// The numbers in the names of snapshots have no leading zeros.
	slices.SortFunc(paths, func(a, b string) int { return cmp.Or(cmp.Compare(len(b), len(a)), cmp.Compare(b, a)) })
	for _, path := range paths {
		content, err := os.ReadFile(path)
		if err != nil || (len(content) > 0 && bytes.Contains(content, []byte(f.Marker))) {
			return path, content, err
		}
	}
	return "", nil, fmt.Errorf("%s has no file %s that contains %q: %w", dir, f.glob, f.Marker, os.ErrNotExist)
}

// harms places a fault at every occurrence of the marker, because bbolt keeps outdated copies of its pages.
func (f File) harms(rnd *rand.Rand, fault Fault, content []byte) (all []Harm) {
	if f.Marker == "" || fault == Deleted {
		return []Harm{DrawHarm(rnd, fault, content)}
	}
	marker := []byte(f.Marker)
	for at := bytes.LastIndex(content, marker); at >= 0; at = bytes.LastIndex(content[:at], marker) {
		all = append(all, newHarm(rnd, fault, content, at))
	}
	return all
}
