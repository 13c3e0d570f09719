// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package consuldata reads Consul's objects and the files that Consul writes: snapshots and the JSON of `consul kv
// export`.
//
// A snapshot is a gzipped tar archive with meta.json, state.bin and SHA256SUMS. state.bin is MessagePack, with one type
// byte before each record:
//
//	map with LastIndex │ type, record │ type, record │ …
//
// tables.go lists the record types that are read. All others are skipped. Snapshots are read as a stream, so a corrupt
// length never causes a large allocation.
package consuldata

import (
	"bufio"
	"errors"
	"fmt"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// The read functions return these errors, usually wrapped.
var (
	// ErrDamaged means that the file is corrupt or truncated.
	ErrDamaged = errors.New("the file is damaged")
	// ErrForeign means that the file has an unknown format.
	ErrForeign = errors.New("this is neither a Consul export nor a Consul snapshot")
	// ErrHoldfast means that the file is a Holdfast snapshot.
	ErrHoldfast = errors.New("this is a Holdfast snapshot, not a Consul snapshot")
	// ErrLimit means that a key or an export is too large.
	ErrLimit = errors.New("a key exceeds a Holdfast limit")
	// ErrNamespace means that a key belongs to a namespace or admin partition of Consul Enterprise.
	ErrNamespace = errors.New("there are no namespaces or admin partitions in Holdfast")
)

// Entry is one key.
type Entry struct {
	Key   string
	Flags uint64
	Value []byte
}

// check returns an error if no cluster could store the entry. size is the length of its value.
func (e *Entry) check(size uint64) error {
	switch {
	case e.Key == "":
		return fmt.Errorf("%w: a key has no name", ErrDamaged)
	case len(e.Key) > kv.MaxKeyBytes:
		return fmt.Errorf("%w: the name %.40q… has %d bytes, the limit is %d", ErrLimit, e.Key, len(e.Key), kv.MaxKeyBytes)
	case size > kv.LargestValueBytes:
		return fmt.Errorf("%w: the value of %q has %d bytes, the limit is %d", ErrLimit, e.Key, size, kv.LargestValueBytes)
	}
	return nil
}

// Read reads a snapshot or export and calls key for each key in it. The file is known to be intact only once Read
// returns nil, so a caller that must not act on a partial file has to read it twice. An error from key stops the read
// and is returned to the caller.
func Read(f io.Reader, key func(Entry) error) error {
	r := bufio.NewReaderSize(f, 64<<10)
	head, err := r.Peek(2)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if string(head) != gzipMagic {
		return readExport(r, key)
	}
	return readSnapshot(r, func(k *migrateproto.Key, size uint64) error {
		e := Entry{string(k.Name), k.Flags, k.Value}
		if k.Unsupported != "" {
			return fmt.Errorf("%w: key %.80q: %s", ErrNamespace, e.Key, k.Unsupported)
		}
		if err := e.check(size); err != nil {
			return err
		}
		return key(e)
	}, nil)
}

const gzipMagic = "\x1f\x8b"

// IsSnapshot reports whether a file starts like a snapshot, and not like an export.
func IsSnapshot(f io.ReaderAt) bool {
	head := make([]byte, len(gzipMagic))
	_, err := f.ReadAt(head, 0)
	return err == nil && string(head) == gzipMagic
}

// ReadSnapshot is like Read for a snapshot, and returns its other tables. A key that cannot be stored is not an error:
// its Unsupported field is set.
func ReadSnapshot(f io.Reader, key func(*migrateproto.Key) error) (*Snapshot, error) {
	s := &Snapshot{Tombstones: map[string]uint64{}}
	err := readSnapshot(bufio.NewReaderSize(f, 64<<10), func(k *migrateproto.Key, size uint64) error {
		if k.Unsupported == "" {
			k.Unsupported = OverLimit(len(k.Name), size)
		}
		return key(k)
	}, s)
	if err != nil {
		return nil, err
	}
	s.separateAgents()
	return s, nil
}

// OverLimit returns why a key with a name and value of these sizes cannot be stored, or "".
func OverLimit(name int, value uint64) string {
	switch {
	case name == 0 || name > kv.MaxKeyBytes:
		return fmt.Sprintf("its name has %d bytes, the limit is %d", name, kv.MaxKeyBytes)
	case value > kv.LargestValueBytes:
		return fmt.Sprintf("its value has %d bytes, the limit is %d", value, kv.LargestValueBytes)
	}
	return ""
}
