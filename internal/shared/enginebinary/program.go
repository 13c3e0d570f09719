// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package enginebinary keeps the file that an engine runs apart from the one that its agent runs.
//
// An upgrade replaces the agent's file at once, and the engine's only when somebody has the engine
// restarted. So an engine that crashes in between comes back as it was. While a new program is on trial,
// the one before is kept beside it, and takes its place again if the new one does not come up:
//
//	holdfast                  the agent's, and what people type
//	holdfast-engine           the engine's: a hard link, or a copy
//	holdfast-engine.previous  the one before, while the new one is on trial
//	holdfast-engine.refused   one that did not come up, until somebody asks the agent for another try
package enginebinary

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Name is the engine's file.
const Name = "holdfast-engine"

const (
	previous = ".previous"
	refused  = ".refused"
)

// Program is the file that the engine of one node runs. Safe for concurrent use.
type Program struct {
	source, path string

	mu   sync.Mutex // held while files are exchanged; guards same
	same compared
}

// compared is the newest comparison of two files: the status asks again and again.
type compared struct {
	a, b  stamp
	equal bool
}

// stamp tells whether a file is what it was.
type stamp struct {
	dev, ino    uint64
	size, mtime int64
}

// New returns the program in dir of an agent that runs source. Where no program can be kept there, the engine
// runs the agent's own file.
func New(source, dir string) *Program {
	if file, err := filepath.EvalSymlinks(source); err == nil {
		source = file // a link to the next version would take the engine along
	}
	p := &Program{source: source, path: filepath.Join(dir, Name)}
	var fs unix.Statfs_t
	if fi, err := os.Stat(source); err != nil || !fi.Mode().IsRegular() {
		p.path = source // whoever starts it says what is wrong with it
	}
	if unix.Access(dir, unix.W_OK) != nil || unix.Statfs(dir, &fs) != nil || fs.Flags&unix.ST_NOEXEC != 0 {
		p.path = source
	}
	return p
}

// Path is what the engine is started from.
func (p *Program) Path() string { return p.path }

// Ensure sees to it that there is a program: that of the engine which runs as pid, or the agent's own where pid is 0.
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
		// The file may have no name any more, and cannot be linked then.
		if err := put("/proc/"+strconv.Itoa(pid)+"/exe", p.path); !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return put(p.source, p.path)
}

// Newer reports whether the agent runs another program than the engine is started from.
func (p *Program) Newer() (bool, error) { return p.Differs(p.path) }

// Differs reports whether the file at path is another program than the agent's.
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

// Take puts the agent's program in the engine's place, on trial. It reports whether that is another one.
func (p *Program) Take() (bool, error) {
	newer, err := p.Newer()
	if err != nil || !newer {
		return false, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, err := os.Stat(p.path + previous); errors.Is(err, os.ErrNotExist) { // else the one on trial never proved itself
		if err := put(p.path, p.path+previous); err != nil {
			return false, err
		}
	} else if err != nil {
		return false, err
	}
	return true, errors.Join(ignore(os.Remove(p.path+refused)), put(p.source, p.path))
}

// Offer is Take for a restart that was asked for without the agent: a program that was refused stays refused.
func (p *Program) Offer() error {
	if differs, err := p.Differs(p.path + refused); err == nil && !differs {
		return nil
	} else if err = ignore(err); err != nil {
		return err
	}
	if _, err := os.Stat(p.path); err != nil {
		return ignore(err) // the agent makes it
	}
	_, err := p.Take()
	return err
}

// Trial returns since when a new program is on trial; zero where none is.
func (p *Program) Trial() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	fi, err := os.Lstat(p.path + previous)
	if p.path == p.source || err != nil {
		return time.Time{}
	}
	return changed(fi)
}

// Keep ends the trial: the new program is well.
func (p *Program) Keep() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return ignore(os.Remove(p.path + previous))
}

// Back puts the program before the one on trial in its place again.
func (p *Program) Back() error {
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

// Remove removes what a Program keeps in dir.
func Remove(dir string) error {
	path := filepath.Join(dir, Name)
	var all []error
	for _, end := range []string{"", previous, refused, ".new", previous + ".new", refused + ".new"} {
		all = append(all, ignore(os.Remove(path+end)))
	}
	return errors.Join(all...)
}

func ignore(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// put makes to the same program as from, whole or not at all: a link where there can be one, else a copy.
func put(from, to string) error {
	next := to + ".new"
	if err := ignore(os.Remove(next)); err != nil {
		return err
	}
	if err := os.Link(from, next); err != nil {
		if err := duplicate(from, next); err != nil {
			return fmt.Errorf("save the engine binary as %s: %w", to, errors.Join(err, ignore(os.Remove(next))))
		}
	}
	if err := os.Rename(next, to); err != nil {
		return err
	}
	// Two names of one file: rename leaves both.
	if err := ignore(os.Remove(next)); err != nil {
		return err
	}
	return syncDir(filepath.Dir(to))
}

func duplicate(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // it was only read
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
