// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"hash/crc64"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A snapshot is a directory named TERM-INDEX-MILLISECONDS:
//
//	state.bin  the state machine's data
//	meta.json  raft's metadata, with the size and CRC-64 of state.bin
//	meta.crc   "crc32c XXXXXXXX\n", the checksum of meta.json
//
// Raft writes the first two. Releases before 0.3.0 wrote no meta.crc, so it is added to a snapshot that lacks
// it if the metadata is self-consistent.
const (
	stateFile    = "state.bin"
	metaFile     = "meta.json"
	checksumFile = "meta.crc"

	checksumFormat = "crc32c %08x\n"
	// readStep is the size of one read of a state file.
	readStep = 256 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// snapshotMeta is the content of meta.json.
type snapshotMeta struct {
	raft.SnapshotMeta
	CRC []byte
}

// snapshotName is the parsed name of a snapshot's directory.
type snapshotName struct {
	id          string
	term, index uint64
}

func parseSnapshotName(id string) (n snapshotName, ok bool) {
	var at uint64
	_, err := fmt.Sscanf(id, "%d-%d-%d", &n.term, &n.index, &at)
	n.id = id
	return n, err == nil && id == fmt.Sprintf("%d-%d-%d", n.term, n.index, at)
}

func checksumOf(meta []byte) []byte {
	return fmt.Appendf(nil, checksumFormat, crc32.Checksum(meta, castagnoli))
}

// parseMeta decodes meta.json, and cross-checks its redundant fields: the ID, term and index against the directory's
// name, and the peers against the voters' addresses.
func parseMeta(data []byte, name snapshotName) (*snapshotMeta, error) {
	var m snapshotMeta
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&m); err != nil {
		return nil, err
	}
	var peers [][]byte
	if err := codec.NewDecoderBytes(m.Peers, &codec.MsgpackHandle{}).Decode(&peers); err != nil {
		return nil, fmt.Errorf("the list of peers: %w", err)
	}
	var voters [][]byte
	for _, s := range m.Configuration.Servers {
		if s.Suffrage == raft.Voter {
			voters = append(voters, []byte(s.Address))
		}
	}
	switch {
	case m.Version != raft.SnapshotVersionMax:
		return nil, fmt.Errorf("it has version %d", m.Version)
	case m.ID != name.id || m.Term != name.term || m.Index != name.index:
		return nil, fmt.Errorf("it describes snapshot %q at index %d of term %d", m.ID, m.Index, m.Term)
	case !slices.EqualFunc(voters, peers, bytes.Equal):
		return nil, errors.New("its configuration does not match its list of peers")
	}
	return &m, nil
}

// An openFunc opens a file for reading, with or without the page cache.
type openFunc func(path string) (vfs.File, error)

// readMeta reads and verifies the metadata of the snapshot in dir. If meta.crc is missing, it also returns the content
// that the file should have.
func readMeta(open openFunc, dir string, name snapshotName) (m *snapshotMeta, missingChecksum []byte, err error) {
	path, checksumPath := filepath.Join(dir, metaFile), filepath.Join(dir, checksumFile)
	data, err := vfs.ReadAll(open, path)
	if err != nil {
		return nil, nil, vfs.RequiredError(path, err)
	}
	if m, err = parseMeta(data, name); err != nil {
		return nil, nil, &vfs.CorruptError{Path: path, Err: err}
	}
	var sum uint32
	switch stored, err := vfs.ReadAll(open, checksumPath); {
	case errors.Is(err, fs.ErrNotExist):
		return m, checksumOf(data), nil
	case err != nil:
		return nil, nil, err
	case bytes.Equal(stored, checksumOf(data)):
		return m, nil, nil
	default:
		if _, err := fmt.Sscanf(string(stored), checksumFormat, &sum); err != nil || string(stored) != fmt.Sprintf(checksumFormat, sum) {
			return nil, nil, vfs.Corrupt(checksumPath, "it does not contain a checksum")
		}
		return nil, nil, vfs.Corrupt(path, "it does not match the checksum in %s", checksumPath)
	}
}

// A stateReader reads state.bin. It returns the last bytes only if the checksum of all matches, so a receiver never has
// the whole of a corrupt file.
type stateReader struct {
	file vfs.File
	path string
	meta *snapshotMeta
	sum  hash.Hash64
	at   int64
	err  error // sticky
}

func openState(open openFunc, dir string, meta *snapshotMeta) (*stateReader, error) {
	path := filepath.Join(dir, stateFile)
	f, err := open(path)
	if err != nil {
		return nil, vfs.RequiredError(path, err)
	}
	size, err := f.Size()
	if err == nil && size != meta.Size {
		err = vfs.Corrupt(path, "it has %d bytes instead of %d", size, meta.Size)
	}
	if err != nil {
		return nil, errors.Join(vfs.ReadError(path, err), f.Close())
	}
	return &stateReader{file: f, path: path, meta: meta, sum: crc64.New(crc64.MakeTable(crc64.ECMA))}, nil
}

// Read implements io.Reader.
func (r *stateReader) Read(b []byte) (int, error) {
	if r.err != nil {
		return 0, r.err
	}
	b = b[:min(int64(len(b)), r.meta.Size-r.at)]
	switch n, err := r.file.ReadAt(b, r.at); {
	case n == len(b):
	case errors.Is(err, io.EOF):
		r.err = vfs.Corrupt(r.path, "it has %d bytes instead of %d", r.at+int64(n), r.meta.Size)
		return 0, r.err
	default:
		r.err = vfs.ReadError(r.path, err)
		return 0, r.err
	}
	r.sum.Write(b)
	if r.at += int64(len(b)); r.at == r.meta.Size {
		if !bytes.Equal(r.sum.Sum(nil), r.meta.CRC) {
			r.err = vfs.Corrupt(r.path, "its checksum is %x instead of %x", r.sum.Sum(nil), r.meta.CRC)
			return 0, r.err
		}
		r.err = io.EOF
	}
	return len(b), nil
}

// Close implements io.Closer.
func (r *stateReader) Close() error { return r.file.Close() }

// verifyState reads the whole state file, and calls pace after each step.
func verifyState(open openFunc, dir string, meta *snapshotMeta, pace func(bytes int) error) error {
	r, err := openState(open, dir, meta)
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }() // it was only read
	buf := make([]byte, min(readStep, meta.Size+1))
	for {
		n, err := r.Read(buf)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = pace(n)
		}
		if err != nil {
			return err
		}
	}
}

func unpaced(int) error { return nil }

// LargestSnapshot returns the size of the largest snapshot of the partition in dir, or 0 if none can be found.
func LargestSnapshot(dir string) (bytes int64) {
	snapshots, _ := os.ReadDir(filepath.Join(dir, SnapshotDir)) // OpenSnapshots reports an error
	for _, s := range snapshots {
		info, err := os.Stat(filepath.Join(dir, SnapshotDir, s.Name(), stateFile))
		if err == nil {
			bytes = max(bytes, info.Size())
		}
	}
	return bytes
}
