// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A journal is a set of equally sized files in <side>/side/<store>/<partition>/. They are created, filled with zeros
// and synced in advance, so that writing a record never creates or extends a file, or syncs a directory.
//
//	000001.jnl
//	┌─────────────────┬──────────┬──────────┬───┬──────────┬─────────
//	│ header, 4096 B  │ record   │ record   │ … │ record   │ zeros, or what an older chain left
//	└─────────────────┴──────────┴──────────┴───┴──────────┴─────────
//
// Header: magic, version u32, length u32, crc-32c u32 of the JSON, JSON of a journalHeader.
//
// A chain starts at the beginning of a file that recovery no longer needs, and continues in another such file when that
// is full. Stale records after the newest one are recognized by their epoch, sequence number and prev field (rule 6).
const (
	journalMagic   = "HFJOURN\x00"
	journalVersion = 1
	journalStart   = 4096
	journalSuffix  = ".jnl"

	journalLockName = "LOCK"

	// DefaultJournalFileSize is the size of one journal file in bytes. It also limits the size of a record.
	DefaultJournalFileSize = 16 << 20
	// A journal has initialFiles before its disk is armed. More are created in the background: up to preparedFiles
	// immediately, and up to the budget on demand.
	initialFiles  = 2
	preparedFiles = 4
	// spareFiles are kept ready ahead of the writer.
	spareFiles = 2
	// fillStep is how much of a new file is synced at a time while the journal is in use, so that its writer never waits
	// behind a whole file.
	fillStep = 1 << 20
)

// Identity identifies the log that a journal belongs to. All fields must match before a record is replayed (rule 5).
type Identity struct {
	Cluster   string `json:"cluster"`
	Node      string `json:"node"`
	Store     string `json:"store"`
	Partition string `json:"partition"`
	// Log is a random ID that is generated with the log's directory. It keeps the journal of a removed log from being
	// replayed into its successor.
	Log string `json:"log"`
}

// A journalHeader identifies the log and the journal that a file belongs to. A log that has armed several disks has a
// separate journal on each.
type journalHeader struct {
	Identity
	// Journal is a random ID that is generated with the journal and stored in the log's record. It distinguishes the
	// current side disk from one that the log used earlier. It is empty in files of versions without this field.
	Journal string `json:"journal,omitempty"`
}

// ErrForeignJournal is returned for a journal of another log, which is never replayed, reused or removed.
var ErrForeignJournal = errors.New("the journal belongs to another log")

// A foreignError is ErrForeignJournal for one file.
type foreignError struct {
	path      string
	got, want Identity
}

func (e *foreignError) Error() string {
	return fmt.Sprintf("%s: %v: it is %+v, this log is %+v", e.path, ErrForeignJournal, e.got, e.want)
}

func (e *foreignError) Unwrap() error { return ErrForeignJournal }

// ofPredecessor reports whether the file belongs to an earlier log of the same store and partition.
func (e *foreignError) ofPredecessor() bool {
	got := e.got
	got.Log = e.want.Log
	return got == e.want
}

// ErrDamaged is returned when durable records can no longer be read. Starting without them could lose acknowledged
// writes and votes. The error is also a vfs.CorruptError.
var ErrDamaged = errors.New("the side journal is corrupt")

// A journalFile is one file of a journal. The Side's mutex guards its mutable fields.
type journalFile struct {
	num  int
	path string
	file vfs.File
	size int64
	used int64 // bytes up to the end of the newest record
	// synced is the end of the records that this process has made durable. uses counts how often the file was reused.
	synced int64
	uses   int
	// newest is the newest record written to the file. The file is free once the fence has passed that record and no
	// call on the file is outstanding.
	newest      seq
	outstanding bool
	removed     bool
}

func (f *journalFile) free(fenced seq) bool { return f.newest <= fenced && !f.outstanding }

func journalPath(dir string, num int) string {
	return filepath.Join(dir, fmt.Sprintf("%06d%s", num, journalSuffix))
}

// createJournalFile creates one file and makes it durable, including its directory entry. It syncs in steps while paced
// returns true.
func createJournalFile(fsys vfs.FS, dir string, num int, size int64, of journalHeader, paced func() bool) (*journalFile, error) {
	header, err := encodeHeader(of)
	if err != nil {
		return nil, err
	}
	path := journalPath(dir, num)
	temp := path + ".new"
	if err := fsys.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	f, err := fsys.Create(temp)
	if err != nil {
		return nil, err
	}
	for _, step := range []func() error{
		func() error { return fill(f, size, paced) },
		func() error { _, err := f.WriteAt(header, 0); return err },
		f.SyncData,
		func() error { return fsys.Rename(temp, path) },
		func() error { return fsys.SyncDir(dir) },
	} {
		if err := step(); err != nil {
			// Remove the partial file, which would only waste space on a full disk.
			return nil, errors.Join(fmt.Errorf("creating the journal file %s: %w", path, err), f.Close(), fsys.Remove(temp))
		}
	}
	return &journalFile{num: num, path: path, file: f, size: size}, nil
}

// fill writes zeros up to size, and makes them durable.
func fill(f vfs.File, size int64, paced func() bool) error {
	for at := int64(0); at < size; {
		end := size
		if paced() {
			end = min(at+fillStep, size)
		}
		if err := vfs.WriteZeros(f, at, end); err != nil {
			return err
		}
		if err := f.SyncData(); err != nil {
			return err
		}
		at = end
	}
	return nil
}

func encodeHeader(h journalHeader) ([]byte, error) {
	body, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	b := []byte(journalMagic)
	b = binary.LittleEndian.AppendUint32(b, journalVersion)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(body)))
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(body, castagnoli))
	b = append(b, body...)
	if len(b) > journalStart {
		return nil, fmt.Errorf("the identity %+v is too long for a journal's header", h.Identity)
	}
	return b, nil
}

// decodeHeader decodes the start of a file. It checks the magic number and the version separately, so that a newer
// version is not reported as corruption.
func decodeHeader(b []byte) (journalHeader, error) {
	var h journalHeader
	const fixed = len(journalMagic) + 12
	if len(b) < fixed || string(b[:len(journalMagic)]) != journalMagic {
		return h, damaged("not a journal file (no magic number)")
	}
	le := binary.LittleEndian
	rest := b[len(journalMagic):]
	n, sum := int(le.Uint32(rest[4:])), le.Uint32(rest[8:])
	intact := n <= len(b)-fixed && crc32.Checksum(b[fixed:fixed+n], castagnoli) == sum
	err := checkVersion("the journal's header", int64(le.Uint32(rest)), journalVersion, intact)
	if err != nil {
		return h, err
	}
	if err := json.Unmarshal(b[fixed:fixed+n], &h); err != nil {
		return h, damaged("header: %w", err)
	}
	return h, nil
}

func readHeader(f vfs.File, path string) (journalHeader, error) {
	b := make([]byte, journalStart)
	if err := readExactly(f, b, 0); err != nil {
		return journalHeader{}, inFile(path, err)
	}
	h, err := decodeHeader(b)
	if err != nil {
		return h, inFile(path, err)
	}
	return h, nil
}

// openJournalFiles opens the files in dir in numerical order, and removes partially created ones. It checks that all
// belong to this log and to the same journal, and returns that journal's ID.
func openJournalFiles(fsys vfs.FS, dir string, id Identity, progress func()) (files []*journalFile, journal string, err error) {
	names, err := fsys.List(dir)
	if err != nil {
		return nil, "", err
	}
	fail := func(err error) ([]*journalFile, string, error) {
		for _, f := range files {
			err = errors.Join(err, f.file.Close())
		}
		return nil, "", err
	}
	for _, name := range names {
		path := filepath.Join(dir, name)
		if strings.HasSuffix(name, journalSuffix+".new") && name != inventoryName {
			if err := fsys.Remove(path); err != nil {
				return fail(err)
			}
			continue
		}
		var num int
		if _, err := fmt.Sscanf(name, "%d"+journalSuffix, &num); err != nil {
			continue
		}
		f, err := fsys.OpenReadWrite(path)
		if err != nil {
			return fail(err)
		}
		files = append(files, &journalFile{num: num, path: path, file: f})
		got, err := readHeader(f, path)
		if err != nil {
			return fail(err)
		}
		if got.Identity != id {
			return fail(&foreignError{path: path, got: got.Identity, want: id})
		}
		if journal != "" && got.Journal != "" && got.Journal != journal {
			return fail(inFile(path, damaged("the directory contains files of two journals")))
		}
		journal = cmp.Or(journal, got.Journal)
		progress()
	}
	return files, journal, nil
}
