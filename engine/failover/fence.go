// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// The fence is a file on the primary's disk that names the newest operation known to be durable there. Recovery replays
// the journal records above it (rule 2). Its two slots are in separate sectors and are written alternately, so that a
// torn write leaves one intact. Either slot may be lost at any time, so a value takes effect only when both slots have
// it or a newer one.
//
//	0                         4096                      8192
//	┌───────┬─────┬──────────┬───────┬─────┬───────────┐
//	│ slot  │  0… │          │ slot  │ 0…  │           │
//	└───────┴─────┴──────────┴───────┴─────┴───────────┘
//
//	slot: magic "HFFENCE\0", version u32, crc-32c u32 of the following fields (seeded
//	with the log's ID), counter u64, epoch u64, seq u64; little endian
const (
	fenceName    = "fence"
	fenceMagic   = "HFFENCE\x00"
	fenceVersion = 1
	fenceSlot    = 4096
	fenceSize    = 8 + 4 + 4 + 8 + 8 + 8
)

// A fence names the newest operation that is durable on the primary.
type fence struct {
	epoch uint64
	seq   seq
}

// A fenceFile stores the fence. Only the applier writes it while the log is running.
type fenceFile struct {
	fs        vfs.FS
	path      string
	file      vfs.File // nil after an error, until it is reopened
	sum       uint32
	counter   uint64
	newest    fence // the value in the newer slot
	effective fence // the value in effect: both slots have at least this
	unusable  bool  // the file must be replaced: a slot is unreadable, or an earlier replacement failed
	// writes is odd from the start of a write until one succeeds. A slot may be incomplete meanwhile.
	writes atomic.Uint64
}

// openFence opens the fence of the log in dir. If the file is missing, the argument may permits creating an empty fence.
// That is unsafe while a side disk is armed, because its whole journal would be replayed over newer data.
func openFence(fsys vfs.FS, dir string, sum uint32, may bool) (*fenceFile, fence, error) {
	path := filepath.Join(dir, fenceName)
	f, err := fsys.OpenReadWrite(path)
	if errors.Is(err, fs.ErrNotExist) {
		if !may {
			return nil, fence{}, inFile(path, damaged("the fence is missing, and a side disk is armed, so it is unknown which of its records to replay"))
		}
		return createFence(fsys, path, sum)
	}
	if err != nil {
		return nil, fence{}, err
	}
	ff := &fenceFile{fs: fsys, path: path, file: f, sum: sum}
	var at fence
	var errs []error
	found := false
	for slot := range 2 {
		b := make([]byte, fenceSlot)
		err := readExactly(f, b, int64(slot)*fenceSlot)
		if unreadable, ok := errors.AsType[*vfs.CorruptError](err); ok {
			errs = append(errs, unreadable.Err)
			ff.unusable = true // writing a part of the block would have to read it
			continue
		}
		if err != nil {
			return nil, fence{}, errors.Join(inFile(path, err), f.Close())
		}
		counter, v, err := decodeFence(b, sum)
		if err != nil && !errors.Is(err, ErrDamaged) {
			// A newer version wrote this slot. The other slot may be older than acknowledged operations, so it cannot
			// be used.
			return nil, fence{}, errors.Join(fmt.Errorf("%s: %w", path, err), f.Close())
		}
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if !found || counter > ff.counter {
			found, ff.counter, at = true, counter, v
		}
	}
	if !found {
		return nil, fence{}, errors.Join(inFile(path, damaged("no slot of the fence can be read: %w; %w", errs[0], errs[1])), f.Close())
	}
	ff.newest = at
	return ff, at, nil
}

// createFence creates an empty fence. Both slots are valid before the file gets its final name.
func createFence(fsys vfs.FS, path string, sum uint32) (*fenceFile, fence, error) {
	temp := path + ".new"
	if err := fsys.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fence{}, err
	}
	f, err := fsys.Create(temp)
	if err != nil {
		return nil, fence{}, err
	}
	ff := &fenceFile{fs: fsys, path: path, file: f, sum: sum}
	for _, step := range []func() error{
		func() error { return vfs.FillZero(f, 2*fenceSlot) },
		func() error { return ff.writeBoth(fence{}) },
		f.SyncData,
		func() error { return fsys.Rename(temp, path) },
		func() error { return fsys.SyncDir(filepath.Dir(path)) },
	} {
		if err := step(); err != nil {
			return nil, fence{}, errors.Join(fmt.Errorf("creating the fence %s: %w", path, err), f.Close())
		}
	}
	return ff, fence{}, nil
}

// writeBoth writes v to both slots, so that it takes effect.
func (f *fenceFile) writeBoth(v fence) error {
	if err := f.write(v); err != nil {
		return err
	}
	return f.write(v)
}

// write durably stores v in the older slot. The value takes effect with the next write. After an error, that slot may
// hold the old value, the new one or neither. The next write therefore goes to the same slot, which protects the intact
// one.
func (f *fenceFile) write(v fence) error {
	if f.unusable {
		if err := f.replace(); err != nil {
			return err
		}
	}
	if f.file == nil {
		file, err := f.fs.OpenReadWrite(f.path)
		if err != nil {
			return fmt.Errorf("reopening the fence: %w", err)
		}
		f.file = file
	}
	f.writes.Or(1)
	counter := f.counter + 1
	b := encodeFence(counter, v, f.sum)
	_, err := f.file.WriteAt(b, int64(counter%2)*fenceSlot)
	if err == nil {
		err = f.file.SyncData()
	}
	if err != nil {
		_ = f.Close() // err is the more useful error
		return fmt.Errorf("writing the fence %s: %w", f.path, err)
	}
	f.counter, f.effective, f.newest = counter, f.newest, v
	f.writes.Add(1)
	return nil
}

// replace writes a new file with the newest fence in both slots.
func (f *fenceFile) replace() error {
	b := make([]byte, 2*fenceSlot)
	for _, counter := range []uint64{f.counter + 1, f.counter + 2} {
		copy(b[counter%2*fenceSlot:], encodeFence(counter, f.newest, f.sum))
	}
	_ = f.Close() // every write to it was synced
	f.unusable = true
	if err := vfs.WriteFileAtomic(f.fs, f.path, b); err != nil {
		return fmt.Errorf("replacing the fence %s: %w", f.path, err)
	}
	f.counter, f.unusable = f.counter+2, false
	return nil
}

func encodeFence(counter uint64, v fence, sum uint32) []byte {
	b := []byte(fenceMagic)
	le := binary.LittleEndian
	b = le.AppendUint32(b, fenceVersion)
	b = le.AppendUint32(b, 0)
	b = le.AppendUint64(b, counter)
	b = le.AppendUint64(b, v.epoch)
	b = le.AppendUint64(b, uint64(v.seq))
	le.PutUint32(b[12:], crc32.Update(sum, castagnoli, b[16:]))
	return b
}

// Close closes the file.
func (f *fenceFile) Close() error {
	if f.file == nil {
		return nil
	}
	err := f.file.Close()
	f.file = nil
	return err
}

func decodeFence(b []byte, sum uint32) (counter uint64, v fence, err error) {
	if len(b) < fenceSize || string(b[:len(fenceMagic)]) != fenceMagic {
		return 0, v, damaged("fence slot has no magic number")
	}
	le := binary.LittleEndian
	intact := crc32.Update(sum, castagnoli, b[16:fenceSize]) == le.Uint32(b[12:])
	err = checkVersion("the fence slot", int64(le.Uint32(b[8:])), fenceVersion, intact)
	if err != nil {
		return 0, v, err
	}
	return le.Uint64(b[16:]), fence{epoch: le.Uint64(b[24:]), seq: seq(le.Uint64(b[32:]))}, nil
}
