// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// ErrJournalFull means that a journal has no free file or has exceeded its budget, because the primary has been stalled
// for too long. The log then treats the side disk as stalled.
var ErrJournalFull = errors.New("the side journal is full")

// A journal holds the state for writing one log's chain of records to one side disk.
type journal struct {
	fs       vfs.FS
	dir      string
	header   journalHeader
	sum      uint32
	fileSize int64
	maxFiles int       // the number of files that the budget allows
	grows    bool      // it may exceed maxFiles by the side disk's headroom
	lock     io.Closer // lock of the journal's directory; may be nil

	// The Side's mutex guards these fields. Only the writer accesses the contents of the files.
	files      []*journalFile
	current    *journalFile    // changed only by the writer
	waiting    []*journalWrite // in order of arrival
	writing    inFlight        // the writer's call
	hasWriter  bool
	fenced     seq     // the newest fence that the log has reported
	growth     float64 // bytes per second
	removals   int     // how many surplus files may be removed before the log reports again
	allocating bool    // the allocator has a request to create or remove a file
	allocErr   error   // the allocator's latest error; nil after a success
	closed     bool    // no more files may be created

	// Only the writer accesses these fields.
	off    int64
	prev   uint32
	epoch  uint64
	broken error                 // sticky within an epoch, because the chain cannot continue after a gap
	wrote  map[*journalFile]bool // the files that the current batch has written
	buf    []byte
	newest seq // the newest operation in buf
}

// openJournal opens a log's journal in dir, and returns the run of records in each file for recovery. It creates the
// initial files if they are missing. armed means that the journal may hold records which the primary lacks.
func openJournal(fsys vfs.FS, dir string, id Identity, fileSize int64, maxFiles int, armed bool, progress func()) (*journal, []run, error) {
	if err := fsys.MkdirAll(dir); err != nil {
		return nil, nil, err
	}
	j := &journal{
		fs: fsys, dir: dir, sum: logSum(id.Log),
		fileSize: fileSize, maxFiles: max(maxFiles, initialFiles), wrote: map[*journalFile]bool{},
	}
	files, name, err := openJournalFiles(fsys, dir, id, progress)
	if err != nil {
		return nil, nil, err
	}
	if len(files) == 0 {
		name = rand.Text()
	}
	j.files, j.header = files, journalHeader{id, name}
	if err := fsys.SyncDir(dir); err != nil { // the creation of a file may have failed at this step
		return nil, nil, errors.Join(err, j.Close())
	}
	runs := make([]run, 0, len(j.files))
	for _, f := range j.files {
		r, err := readRun(f, j.sum)
		if err != nil {
			return nil, nil, errors.Join(inFile(f.path, err), j.Close())
		}
		f.newest, j.epoch = r.last, max(j.epoch, r.epoch)
		progress()
		runs = append(runs, r)
	}
	if err := j.complete(armed); err != nil {
		return nil, nil, errors.Join(err, j.Close())
	}
	return j, runs, nil
}

// complete checks that no file is lost, creates the initial files, and lists all files in the inventory.
func (j *journal) complete(armed bool) error {
	listed, err := j.checkInventory(armed)
	if err != nil {
		return err
	}
	for len(j.files) < initialFiles {
		f, err := createJournalFile(j.fs, j.dir, j.nextNumber(), j.fileSize, j.header, func() bool { return false })
		if err != nil {
			return err
		}
		j.files = append(j.files, f)
	}
	found := inventoryOf(j.files)
	if maps.Equal(found.Sizes, listed.Sizes) {
		return nil
	}
	return j.saveInventory(found)
}

func (j *journal) nextNumber() int {
	n := 0
	for _, f := range j.files {
		n = max(n, f.num)
	}
	return n + 1
}

// append writes w's records to the end of the chain without syncing, and adds the files that need a sync to wrote. It
// runs on the writer.
func (j *journal) append(s *Side, w *journalWrite) error {
	if len(w.ops) == 0 {
		return nil
	}
	if j.broken != nil && w.epoch == j.epoch {
		return j.broken
	}
	if w.epoch != j.epoch || j.current == nil {
		s.mu.Lock()
		j.epoch, j.prev, j.current, j.broken = w.epoch, j.sum, nil, nil
		s.mu.Unlock()
	}
	j.buf = j.buf[:0]
	for _, o := range w.ops {
		if j.current == nil || j.off+int64(len(j.buf)+o.size) > j.current.size {
			if err := j.flush(s); err != nil {
				return j.cut(err)
			}
			if err := j.nextFile(s, w.fenced, int64(o.size)); err != nil {
				return j.cut(err)
			}
		}
		o.file, o.off = j.current, j.off+int64(len(j.buf))
		j.buf, j.prev = appendRecord(j.buf, o, j.sum, j.prev, w.epoch, w.durable)
		j.newest = o.seq
	}
	if err := j.flush(s); err != nil {
		return j.cut(err)
	}
	return nil
}

// flush writes buf to the current file, which is in use from then on.
func (j *journal) flush(s *Side) error {
	if len(j.buf) == 0 {
		return nil
	}
	s.mu.Lock()
	j.current.newest, j.current.outstanding, j.current.used = j.newest, true, j.off+int64(len(j.buf))
	s.mu.Unlock()
	j.wrote[j.current] = true
	n, err := j.current.file.WriteAt(j.buf, j.off)
	j.off += int64(n)
	j.buf = j.buf[:0]
	return err
}

// cut marks the chain as broken, so that no record is written after a gap.
func (j *journal) cut(err error) error {
	j.broken = fmt.Errorf("writing the journal %s: %w", j.dir, err)
	return j.broken
}

// nextFile switches to a free file, and requests a new one if few are left. It blocks only if no file is free and the
// allocator is still creating one.
func (j *journal) nextFile(s *Side, fenced seq, need int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	asked := false
	j.fenced = max(j.fenced, fenced)
	for {
		var found *journalFile
		spare := 0
		for _, f := range j.files {
			switch {
			case f == j.current || !f.free(j.fenced):
			case found == nil && need <= f.size-journalStart:
				found = f
			default:
				spare++
			}
		}
		if spare < spareFiles && !asked {
			asked = j.requestFileLocked(s)
		}
		if found != nil {
			j.current, j.off = found, journalStart
			found.synced, found.uses = 0, found.uses+1
			return nil
		}
		if !j.allocating || need > j.fileSize-journalStart {
			return errors.Join(fmt.Errorf("%w: %d files of %d bytes hold data that is not yet on the primary, and a record of %d bytes does not fit", ErrJournalFull, len(j.files), j.fileSize, need), j.allocErr)
		}
		s.allocated.Wait()
	}
}

// bytesUsed returns the number of bytes that recovery would need, and the allocator's latest error.
func (j *journal) bytesUsed(s *Side, fenced seq) (n int64, makeErr error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range j.files {
		if !f.free(fenced) {
			n += f.used
		}
	}
	return n, j.allocErr
}

// Close closes the journal's files and releases its lock.
func (j *journal) Close() error {
	var errs []error
	for _, f := range j.files {
		errs = append(errs, f.file.Close())
	}
	j.files = nil
	if j.lock != nil {
		errs = append(errs, j.lock.Close())
		j.lock = nil
	}
	return errors.Join(errs...)
}
