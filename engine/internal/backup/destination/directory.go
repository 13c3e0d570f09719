// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package destination

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/reclaim"
)

// partial is what the name of a file ends with, before digits, while it is written.
const partial = ".partial-"

var partialName = regexp.MustCompile(regexp.QuoteMeta(partial) + `[0-9]+$`)

// directory is a Store in a directory that somebody made, usually on another machine's disk.
type directory string

// List implements Store.
func (d directory) List(context.Context) ([]File, error) {
	entries, err := os.ReadDir(string(d))
	if err != nil {
		return nil, err
	}
	var files []File
	for _, e := range entries { // sorted by name
		if !e.Type().IsRegular() || strings.Contains(e.Name(), partial) {
			continue
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // removed meanwhile
		}
		if err != nil {
			return nil, err
		}
		files = append(files, File{e.Name(), info.Size()})
	}
	return files, nil
}

// Write implements Store.
func (d directory) Write(ctx context.Context, name string, fill func(io.Writer) error, check func(io.Reader) error) error {
	removeAbandoned(string(d), func(name string) bool {
		return strings.Contains(name, backup.Suffix+partial) || strings.Contains(name, backup.Suffix+backup.EncryptedSuffix+partial)
	})
	return WriteFile(ctx, filepath.Join(string(d), name), fill, check)
}

// Read implements Store.
func (d directory) Read(ctx context.Context, name string, take func(io.Reader) error) error {
	f, err := os.Open(filepath.Join(string(d), name))
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // it was only read
	return take(&reader{ctx, f})
}

// Remove implements Store.
func (d directory) Remove(_ context.Context, name string) error {
	path := filepath.Join(string(d), name)
	return reclaim.After(func() error {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}, path)
}

// Close implements Store.
func (d directory) Close() error { return nil }

// WriteFile puts a file in the place of another once fill has written all of it, it is on the disk, and check has read it
// from there. Until then it has another name, which a process that is killed leaves behind, for the next one to remove.
func WriteFile(ctx context.Context, name string, fill func(io.Writer) error, check func(io.Reader) error) (err error) {
	dir, prefix := filepath.Dir(name), filepath.Base(name)+partial
	removeAbandoned(dir, func(name string) bool { return strings.HasPrefix(name, prefix) })
	f, err := os.CreateTemp(dir, prefix+"*")
	if err != nil {
		return err
	}
	_ = syscall.Flock(int(f.Fd()), syscall.LOCK_EX) // where there are no locks nothing is removed either
	defer func() {
		_ = f.Close() // synced, or to be removed
		if err != nil {
			_ = os.Remove(f.Name()) // the error to tell is the first
		}
	}()
	if err := fill(&writer{ctx, f, vfs.NewPacer(f)}); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if err := check(&reader{ctx, f}); err != nil {
		return err
	}
	return reclaim.After(func() error {
		if err := os.Rename(f.Name(), name); err != nil {
			return err
		}
		return vfs.OS{}.SyncDir(dir)
	}, name)
}

// removeAbandoned removes files whose names say that they are not whole, and that nobody has locked.
func removeAbandoned(dir string, ours func(name string) bool) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return // what is wrong with the directory shows when a file is made there
	}
	for _, e := range entries {
		if !e.Type().IsRegular() || !partialName.MatchString(e.Name()) || !ours(e.Name()) {
			continue
		}
		f, err := os.Open(filepath.Join(dir, e.Name()))
		if err != nil {
			continue
		}
		if syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil {
			_ = os.Remove(f.Name()) // it only takes room
		}
		_ = f.Close() // it was not written to
	}
}

// writer and reader end with a context.
type writer struct {
	ctx   context.Context //nolint:containedctx // of the one call that writes
	f     *os.File
	pacer *vfs.Pacer // the disk may be that of an engine
}

func (w *writer) Write(b []byte) (int, error) {
	if err := w.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := w.f.Write(b)
	w.pacer.Wrote(n)
	return n, err
}

type reader struct {
	ctx context.Context //nolint:containedctx // of the one call that reads
	r   io.Reader
}

func (r *reader) Read(b []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.r.Read(b)
}
