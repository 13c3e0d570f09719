// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/boltstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/walstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

var (
	// ErrGap is returned by Convert for a log that lacks entries in its middle.
	ErrGap = errors.New("the log has a gap")
	// ErrNoRoom is returned by Convert where the disk cannot hold both logs.
	ErrNoRoom = errors.New("not enough free space for a second log")
	// ErrCopyDiffers is returned by Convert where the copy reads back as something else.
	ErrCopyDiffers = errors.New("the copy differs from the original log")
)

// Conversion is what Convert did; the zero value is nothing.
type Conversion struct {
	From, To Backend
	Entries  uint64
	Bytes    int64 // of the entries' data
}

// Convert moves the log in dir, one partition's directory, into the backend o.Backend. It does
// nothing where the log is in it, or where there is none. Nobody else has the log open, and no
// side of it is armed: a log of package failover was closed in order before.
//
// The copy is made beside the log, read back and compared entry by entry, votes and terms too.
// Then it takes the log's place, and the old one is deleted: kept, it would be taken for the log one
// day. Whatever ends Convert, there is one log that Open opens, with all that the old one had;
// an error leaves the old one in use. What a crash leaves half done, Open ends.
func Convert(ctx context.Context, dir string, o Options) (Conversion, error) {
	c, err := convert(ctx, dir, o, func(string) {})
	if err != nil {
		return Conversion{}, fmt.Errorf("converting the raft log %s to %s: %w", dir, o.Backend, err)
	}
	return c, nil
}

// convert is Convert; at is told of each step before it is taken.
func convert(ctx context.Context, dir string, o Options, at func(step string)) (c Conversion, err error) {
	if err := o.Validate(); err != nil {
		return c, err
	}
	to, _ := Parse(string(o.Backend)) // Validate has parsed it
	if err := checkNotEmptied(dir); err != nil {
		return c, err
	}
	held, err := lock(dir)
	if err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, held.Close()) }()
	if err := endConversion(dir); err != nil {
		return c, err
	}
	from, found, err := Detect(dir)
	if err != nil || !found || from == to {
		return c, err
	}
	c.From, c.To = from, to
	old, err := openBackend(dir, from, o)
	if err != nil {
		return c, err
	}
	err = c.copyLog(ctx, dir, old, o, at)
	if err := errors.Join(err, old.Close()); err != nil {
		return c, errors.Join(err, os.RemoveAll(filepath.Join(dir, convertingDir)))
	}
	return c, exchange(dir, record{From: from, To: to}, at)
}

// copyLog makes the copy in dir/converting, durable and compared.
func (c *Conversion) copyLog(ctx context.Context, dir string, old backendStore, o Options, at func(string)) error {
	first, last, err := c.measure(ctx, old)
	if err != nil {
		return err
	}
	if err := c.haveRoom(dir, o); err != nil {
		return err
	}
	at("copy")
	place := filepath.Join(dir, convertingDir)
	if err := (vfs.OS{}).Mkdir(place); err != nil {
		return err
	}
	made, err := openBackend(place, c.To, o)
	if err != nil {
		return err
	}
	said, err := readVotes(old)
	if err == nil {
		err = errors.Join(said.write(made), copyEntries(ctx, made, old, first, last))
	}
	if err := errors.Join(err, made.Close()); err != nil {
		return err
	}
	at("compare")
	if made, err = openBackend(place, c.To, o); err != nil {
		return err
	}
	return errors.Join(compare(ctx, made, old, first, last), made.Close())
}

// measure reads the log once: a gap, and how much there is to copy.
func (c *Conversion) measure(ctx context.Context, old backendStore) (first, last uint64, err error) {
	if first, err = old.FirstIndex(); err != nil {
		return 0, 0, err
	}
	if last, err = old.LastIndex(); err != nil || last == 0 {
		return 0, 0, err
	}
	for i := first; i <= last; i++ {
		e, err := entry(ctx, old, i)
		if err != nil {
			return 0, 0, err
		}
		c.Entries++
		c.Bytes += int64(len(e.Data) + len(e.Extensions))
	}
	return first, last, nil
}

// entry reads one entry that has to be there.
func entry(ctx context.Context, s raft.LogStore, index uint64) (*raft.Log, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("stopped at entry %d: %w", index, err)
	}
	var e raft.Log
	err := s.GetLog(index, &e)
	if errors.Is(err, raft.ErrLogNotFound) {
		return nil, fmt.Errorf("%w: entry %d is missing. Replace this server's store: it rejoins with a new log", ErrGap, index)
	}
	return &e, err
}

// haveRoom refuses where the disk would run full: entries take up to twice their size in a
// B+tree, and the wal has two segments more than it needs.
func (c *Conversion) haveRoom(dir string, o Options) error {
	need := 2*c.Bytes + 32<<20
	if c.To == WAL {
		segment := o.WALSegmentSizeMB
		if segment == 0 {
			segment = DefaultWALSegmentSizeMB
		}
		need = c.Bytes + c.Bytes/8 + 3*int64(segment)<<20
	}
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	if free := int64(fs.Bavail) * fs.Bsize; free < need { //nolint:gosec // no disk has 2^63 bytes
		return fmt.Errorf("%w: %d MB are free in %s, and the conversion needs %d MB", ErrNoRoom, free>>20, dir, need>>20)
	}
	return nil
}

// batch bounds what is copied with one sync.
const (
	batchEntries = 512
	batchBytes   = 4 << 20
)

func copyEntries(ctx context.Context, to, from backendStore, first, last uint64) error {
	for i := first; i <= last && last > 0; {
		var batch []*raft.Log
		for size := 0; i <= last && len(batch) < batchEntries && size < batchBytes; i++ {
			e, err := entry(ctx, from, i)
			if err != nil {
				return err
			}
			batch, size = append(batch, e), size+len(e.Data)
		}
		if err := to.StoreLogs(batch); err != nil {
			return err
		}
	}
	return nil
}

// votes is what is kept beside the log. The backends write numbers in different ways, so they
// are copied as numbers.
type votes struct {
	term, lastVote      uint64 // 0: never set
	candidate, promised string
	droppedTail         string
}

// KeyPromised is set where a server promised to begin its log with the others, which is in no entry.
var KeyPromised = []byte("HoldfastPromised")

var (
	keyTerm      = []byte("CurrentTerm")
	keyLastVote  = []byte("LastVoteTerm")
	keyCandidate = []byte("LastVoteCand")
)

func readVotes(s raft.StableStore) (v votes, err error) {
	set := func(err error) error {
		if errors.Is(err, ErrKeyNotFound) {
			return nil
		}
		return err
	}
	var candidate, promised, droppedTail []byte
	var errs [5]error
	v.term, errs[0] = s.GetUint64(keyTerm)
	v.lastVote, errs[1] = s.GetUint64(keyLastVote)
	candidate, errs[2] = s.Get(keyCandidate)
	promised, errs[3] = s.Get(KeyPromised)
	droppedTail, errs[4] = s.Get([]byte(walstore.KeyDroppedTail))
	v.candidate, v.promised, v.droppedTail = string(candidate), string(promised), string(droppedTail)
	return v, errors.Join(set(errs[0]), set(errs[1]), set(errs[2]), set(errs[3]), set(errs[4]))
}

func (v votes) write(s raft.StableStore) error {
	var errs []error
	if v.term != 0 {
		errs = append(errs, s.SetUint64(keyTerm, v.term))
	}
	if v.lastVote != 0 {
		errs = append(errs, s.SetUint64(keyLastVote, v.lastVote))
	}
	if v.candidate != "" {
		errs = append(errs, s.Set(keyCandidate, []byte(v.candidate)))
	}
	if v.promised != "" {
		errs = append(errs, s.Set(KeyPromised, []byte(v.promised)))
	}
	if v.droppedTail != "" {
		errs = append(errs, s.Set([]byte(walstore.KeyDroppedTail), []byte(v.droppedTail)))
	}
	return errors.Join(errs...)
}

// compare reads both logs and all votes.
func compare(ctx context.Context, made, old backendStore, first, last uint64) error {
	gotFirst, err1 := made.FirstIndex()
	gotLast, err2 := made.LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if gotFirst != first || gotLast != last {
		return fmt.Errorf("%w: it has the entries %d to %d of %d to %d", ErrCopyDiffers, gotFirst, gotLast, first, last)
	}
	for i := first; i <= last && last > 0; i++ {
		a, err := entry(ctx, old, i)
		if err != nil {
			return err
		}
		b, err := entry(ctx, made, i)
		if err != nil {
			return err
		}
		if a.Index != b.Index || a.Term != b.Term || a.Type != b.Type || !bytes.Equal(a.Data, b.Data) || !bytes.Equal(a.Extensions, b.Extensions) {
			return fmt.Errorf("%w: in entry %d", ErrCopyDiffers, i)
		}
	}
	have, err1 := readVotes(made)
	want, err2 := readVotes(old)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if have != want {
		return fmt.Errorf("%w: its votes are %+v, not %+v", ErrCopyDiffers, have, want)
	}
	return nil
}

// fileOf is the name of a backend's log in the partition's directory.
func fileOf(b Backend) string {
	if b == BoltDB {
		return boltstore.FileName
	}
	return walstore.DirName
}
