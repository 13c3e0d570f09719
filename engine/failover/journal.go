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

// A journal is a set of files of one size in <side>/side/<store>/<partition>/,
// made, filled with zeros and synced before they are needed: writing a record
// never creates a file, grows one or syncs a directory.
//
//	000001.jnl
//	┌─────────────────┬──────────┬──────────┬───┬──────────┬─────────
//	│ header, 4096 B  │ record   │ record   │ … │ record   │ zeros, or what an older chain left
//	└─────────────────┴──────────┴──────────┴───┴──────────┴─────────
//
// Header: magic, version u32, length u32, crc-32c u32 of the JSON, JSON of a journalHeader.
//
// A chain starts at the front of a file that recovery no longer needs, and
// goes on in another such file when it is full. Older records behind the newest
// one are told apart by their epoch, sequence and prev (rule 6).
const (
	journalMagic   = "HFJOURN\x00"
	journalVersion = 1
	journalStart   = 4096
	journalSuffix  = ".jnl"

	// DefaultJournalFileSize is the size of one journal file in bytes. It is
	// also the largest record.
	DefaultJournalFileSize = 16 << 20
	// initialFiles exist before a side is armed; preparedFiles soon after, made
	// beside the writer, and more when these run out, up to the budget.
	initialFiles  = 2
	preparedFiles = 4
	// spareFiles are kept ready ahead of the writer.
	spareFiles = 2
	// fillStep is how much of a new file is synced at a time while the journal is in use, so that its writer never waits
	// behind a whole file.
	fillStep = 1 << 20
)

// Identity says whose journal it is. All of it must match before a record is
// replayed (rule 5).
type Identity struct {
	Cluster   string `json:"cluster"`
	Node      string `json:"node"`
	Store     string `json:"store"`
	Partition string `json:"partition"`
	// Log is random, made with the log's directory: the journal of a log that
	// was moved away never replays into its successor.
	Log string `json:"log"`
}

// A journalHeader says whose journal a file is of, and of which one: a log that has been
// armed on several disks has a journal on each.
type journalHeader struct {
	Identity
	// Journal is random, made with the journal: the record names it, so that a disk that
	// was this log's side before is not taken for the one that is. "" in files that were made before there was one.
	Journal string `json:"journal,omitempty"`
}

// ErrForeignJournal is returned for a journal of another log: it is not
// replayed, not reused and not removed.
var ErrForeignJournal = errors.New("the journal belongs to another log")

// ErrDamaged is returned when records that were durable cannot be read any
// more. Starting without them could lose acknowledged writes and votes. The error is also a vfs.CorruptError.
var ErrDamaged = errors.New("the side journal is corrupt")

// A journalFile is one file. The side's mutex guards what changes.
type journalFile struct {
	num  int
	path string
	file vfs.File
	size int64
	used int64 // bytes up to the end of the newest record
	// synced is the end of the records that this process has made durable, and uses how often it has started at the front.
	synced int64
	uses   int
	// newest is the newest record handed to it. The file is free once the fence
	// has passed that and no call on it is outstanding.
	newest      seq
	outstanding bool
	removed     bool
}

func (f *journalFile) free(fenced seq) bool { return f.newest <= fenced && !f.outstanding }

func journalPath(dir string, num int) string {
	return filepath.Join(dir, fmt.Sprintf("%06d%s", num, journalSuffix))
}

// createJournalFile makes one file, durable with its directory entry when it returns. It syncs in steps for as long
// as paced returns true.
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
			// A half-made file on a full disk is room for nobody.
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
	b = binary.LittleEndian.AppendUint32(b, uint32(len(body))) //nolint:gosec // an identity is short
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(body, castagnoli))
	b = append(b, body...)
	if len(b) > journalStart {
		return nil, fmt.Errorf("the identity %+v is too long for a journal's header", h.Identity)
	}
	return b, nil
}

// decodeHeader reads a file's first bytes. Magic and version are checked
// apart, so that a newer version is not called damage.
func decodeHeader(b []byte) (journalHeader, error) {
	var h journalHeader
	const fixed = len(journalMagic) + 12
	if len(b) < fixed || string(b[:len(journalMagic)]) != journalMagic {
		return h, damaged("not a journal file (no magic number)")
	}
	le := binary.LittleEndian
	rest := b[len(journalMagic):]
	if v := le.Uint32(rest); v != journalVersion {
		return h, fmt.Errorf("the journal has version %d, but this binary supports version %d: run the version that wrote it", v, journalVersion)
	}
	n, sum := int(le.Uint32(rest[4:])), le.Uint32(rest[8:])
	if n > len(b)-fixed || crc32.Checksum(b[fixed:fixed+n], castagnoli) != sum {
		return h, damaged("header checksum mismatch")
	}
	if err := json.Unmarshal(b[fixed:fixed+n], &h); err != nil {
		return h, damaged("header: %w", err)
	}
	return h, nil
}

// openJournalFiles opens the files of dir, in order of their numbers, and
// checks that they are this log's and of one journal, whose id it returns. Half-made files
// are removed.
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
		if strings.HasSuffix(name, journalSuffix+".new") {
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
		header := make([]byte, journalStart)
		if err := readExactly(f, header, 0); err != nil {
			return fail(inFile(path, err))
		}
		got, err := decodeHeader(header)
		if err != nil {
			return fail(inFile(path, err))
		}
		if got.Identity != id {
			return fail(fmt.Errorf("%s: %w: it is %+v, this log is %+v", path, ErrForeignJournal, got.Identity, id))
		}
		if journal != "" && got.Journal != "" && got.Journal != journal {
			return fail(inFile(path, damaged("the directory contains files of two journals")))
		}
		journal = cmp.Or(journal, got.Journal)
		progress()
	}
	return files, journal, nil
}
