// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package enginebinary keeps the engine's binary separate from the agent's.
//
// An upgrade replaces the agent's binary immediately, but the engine's only when a restart of the engine is requested.
// An engine that crashes in between therefore restarts with its old version. While a new binary is on trial, the
// previous one is kept next to it, and is restored if the new one fails to start:
//
//	holdfast                  the agent's binary, and the command line
//	holdfast-engine           the engine's binary: a hard link or a copy
//	holdfast-engine.previous  the previous binary, while the new one is on trial
//	holdfast-engine.refused   a binary that failed to start, until a retry is requested through the agent
package enginebinary

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// Name is the file name of the engine's binary.
const Name = "holdfast-engine"

const (
	previous = ".previous"
	refused  = ".refused"
)

// Program manages the engine binary of one node. It is safe for concurrent use.
type Program struct {
	source, path string

	mu   sync.Mutex // held while files are replaced; guards same
	same compared
}

// compared caches the latest comparison of two files, because every status request repeats it.
type compared struct {
	a, b  stamp
	equal bool
}

// stamp identifies one version of a file.
type stamp struct {
	dev, ino    uint64
	size, mtime int64
}

// New returns a Program that keeps the engine's binary in dir. source is the agent's binary. If dir is not writable or
// is mounted noexec, the engine runs source directly.
func New(source, dir string) *Program {
	if file, err := filepath.EvalSymlinks(source); err == nil {
		source = file // otherwise, repointing the symbolic link would also upgrade the engine
	}
	p := &Program{source: source, path: filepath.Join(dir, Name)}
	var fs unix.Statfs_t
	if fi, err := os.Stat(source); err != nil || !fi.Mode().IsRegular() {
		p.path = source // starting the engine will report the error
	}
	if unix.Access(dir, unix.W_OK) != nil || unix.Statfs(dir, &fs) != nil || fs.Flags&unix.ST_NOEXEC != 0 {
		p.path = source
	}
	return p
}

// Path returns the binary from which the engine is started.
func (p *Program) Path() string { return p.path }

// Ensure creates the engine's binary if it is missing. It uses the executable of the running engine with the given pid,
// or the agent's binary if pid is 0 or that process has exited.
func (p *Program) Ensure(pid int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.path == p.source {
		return nil
	}
	if _, err := os.Stat(p.path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if pid > 0 {
		// The executable may have been deleted. It cannot be linked then, so put copies it.
		if err := put("/proc/"+strconv.Itoa(pid)+"/exe", p.path); !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return put(p.source, p.path)
}

// Newer reports whether the agent's binary differs from the engine's.
func (p *Program) Newer() (bool, error) { return p.Differs(p.path) }

// Differs reports whether the file at path differs from the agent's binary.
func (p *Program) Differs(path string) (bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	a, err := os.Stat(path)
	if err != nil {
		return false, err
	}
	b, err := os.Stat(p.source)
	if err != nil || os.SameFile(a, b) {
		return false, err
	}
	if a.Size() != b.Size() {
		return true, nil
	}
	now := compared{a: stampOf(a), b: stampOf(b)}
	if now.a != p.same.a || now.b != p.same.b {
		if now.equal, err = equal(path, p.source); err != nil {
			return false, err
		}
		p.same = now
	}
	return !p.same.equal, nil
}

// Take installs the agent's binary as the engine's and starts a trial. It reports whether the binary changed.
func (p *Program) Take() (bool, error) {
	newer, err := p.Newer()
	if err != nil || !newer {
		return false, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, err := os.Stat(p.path + previous); errors.Is(err, os.ErrNotExist) { // if a trial is in progress, keep the last known good binary
		if err := put(p.path, p.path+previous); err != nil {
			return false, err
		}
	} else if err != nil {
		return false, err
	}
	return true, errors.Join(ignoreNotExist(os.Remove(p.path+refused)), put(p.source, p.path))
}

// Offer is like Take, for a restart that was not requested through the agent. It does not retry a binary that was
// refused.
func (p *Program) Offer() error {
	if differs, err := p.Differs(p.path + refused); err == nil && !differs {
		return nil
	} else if err = ignoreNotExist(err); err != nil {
		return err
	}
	if _, err := os.Stat(p.path); err != nil {
		return ignoreNotExist(err) // the agent creates it
	}
	_, err := p.Take()
	return err
}

// Trial returns when the current trial started, or the zero time if no binary is on trial.
func (p *Program) Trial() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	fi, err := os.Lstat(p.path + previous)
	if p.path == p.source || err != nil {
		return time.Time{}
	}
	return ctime(fi)
}

// TooOld reports whether the engine's binary differs from the agent's, and is too old or not recognized.
func (p *Program) TooOld() (bool, error) {
	differs, err := p.Newer()
	if err != nil || !differs {
		return false, ignoreNotExist(err)
	}
	return tooOld(p.path)
}

// PreviousTooOld reports whether the binary that Rollback would restore is too old or not recognized.
func (p *Program) PreviousTooOld() (bool, error) { return tooOld(p.path + previous) }

func tooOld(path string) (bool, error) {
	support, err := build.Inspect(path)
	if err != nil && !errors.Is(err, build.ErrUnrecognized) {
		return false, err
	}
	return support.TooOld(), nil
}

// Keep ends the trial and accepts the new binary.
func (p *Program) Keep() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return ignoreNotExist(os.Remove(p.path + previous))
}

// Rollback ends the trial, marks the new binary as refused, and restores the previous one.
func (p *Program) Rollback() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := put(p.path, p.path+refused); err != nil {
		return err
	}
	if err := os.Rename(p.path+previous, p.path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(p.path))
}

// Remove deletes all files that a Program keeps in dir.
func Remove(dir string) error {
	path := filepath.Join(dir, Name)
	var all []error
	for _, end := range []string{"", previous, refused, ".new", previous + ".new", refused + ".new"} {
		all = append(all, ignoreNotExist(os.Remove(path+end)))
	}
	return errors.Join(all...)
}

func ignoreNotExist(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// put atomically and durably replaces the destination file (to) with a hard link to the source file (from), or with a copy
// if linking fails.
func put(from, to string) error {
	next := to + ".new"
	if err := ignoreNotExist(os.Remove(next)); err != nil {
		return err
	}
	if err := os.Link(from, next); err != nil {
		if err := duplicate(from, next); err != nil {
			return fmt.Errorf("save the engine binary as %s: %w", to, errors.Join(err, ignoreNotExist(os.Remove(next))))
		}
	}
	if err := os.Rename(next, to); err != nil {
		return err
	}
	// If both names already refer to the same file, rename leaves both in place.
	if err := ignoreNotExist(os.Remove(next)); err != nil {
		return err
	}
	return syncDir(filepath.Dir(to))
}

func duplicate(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // read-only
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	if _, err = io.Copy(out, in); err == nil {
		err = out.Sync()
	}
	return errors.Join(err, out.Close())
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

func stampOf(fi os.FileInfo) stamp {
	s := stamp{size: fi.Size(), mtime: fi.ModTime().UnixNano()}
	if st, ok := fi.Sys().(*syscall.Stat_t); ok {
		s.dev, s.ino = st.Dev, st.Ino
	}
	return s
}

// ctime returns a file's ctime, which is updated when the file is linked or renamed.
func ctime(fi os.FileInfo) time.Time {
	if st, ok := fi.Sys().(*syscall.Stat_t); ok {
		return time.Unix(st.Ctim.Unix())
	}
	return fi.ModTime()
}

// equal compares the content of two files.
func equal(a, b string) (same bool, err error) {
	fa, err := os.Open(a)
	if err != nil {
		return false, err
	}
	defer func() { _ = fa.Close() }() // read-only
	fb, err := os.Open(b)
	if err != nil {
		return false, err
	}
	defer func() { _ = fb.Close() }() // read-only
	ba, bb := make([]byte, 128<<10), make([]byte, 128<<10)
	for {
		na, erra := io.ReadFull(fa, ba)
		nb, errb := io.ReadFull(fb, bb)
		if !bytes.Equal(ba[:na], bb[:nb]) {
			return false, nil
		}
		for _, err := range []error{erra, errb} {
			switch {
			case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
				return true, nil
			case err != nil:
				return false, err
			}
		}
	}
}
