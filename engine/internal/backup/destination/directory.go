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
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/filelock"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/private"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/reclaim"
)

// partial, followed by digits, is appended to a file's name while the file is being written.
const partial = ".partial-"

var partialName = lazyregexp.New(`\Q` + partial + `\E[0-9]+$`)

// Directory is a Store in an existing directory, usually a network mount.
type Directory string

// List implements Store.
func (d Directory) List(context.Context) ([]File, error) {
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
			continue // removed concurrently
		}
		if err != nil {
			return nil, err
		}
		files = append(files, File{e.Name(), info.Size()})
	}
	return files, nil
}

// Write implements Store.
func (d Directory) Write(ctx context.Context, name string, fill func(io.Writer) error, check func(io.Reader) error) error {
	removeAbandoned(string(d), func(name string) bool {
		return strings.Contains(name, backup.Suffix+partial) || strings.Contains(name, backup.Suffix+backup.EncryptedSuffix+partial)
	})
	return WriteFile(ctx, filepath.Join(string(d), name), fill, check)
}

// Read implements Store.
func (d Directory) Read(ctx context.Context, name string, take func(io.Reader) error) error {
	f, err := os.Open(filepath.Join(string(d), name))
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // it was only read
	return take(&reader{ctx, f})
}

// Remove implements Store.
func (d Directory) Remove(_ context.Context, name string) error {
	path := filepath.Join(string(d), name)
	return reclaim.After(func() error {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}, path)
}

// Close implements Store.
func (d Directory) Close() error { return nil }

// WriteFile atomically replaces the named file after fill has written the contents, they have been synced, and check
// has read them back. If the process is killed, it leaves a temporary file that the next call removes.
func WriteFile(ctx context.Context, name string, fill func(io.Writer) error, check func(io.Reader) error) (err error) {
	dir, prefix := filepath.Dir(name), filepath.Base(name)+partial
	removeAbandoned(dir, func(name string) bool { return strings.HasPrefix(name, prefix) })
	f, err := private.CreateTemp(dir, prefix)
	if err != nil {
		return err
	}
	_ = filelock.TryLock(f) // without lock support, removeAbandoned removes nothing
	defer func() {
		_ = f.Close() // already synced, or about to be removed
		if err != nil {
			_ = os.Remove(f.Name()) // report the original error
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
		if err := filelock.RenameLocked(f, name); err != nil {
			return err
		}
		return vfs.OS{}.SyncDir(dir)
	}, name)
}

// removeAbandoned removes the partial files in dir that no process has locked. The function ours selects them by name.
func removeAbandoned(dir string, ours func(name string) bool) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return // creating the file will report the problem
	}
	for _, e := range entries {
		if !e.Type().IsRegular() || !partialName.MatchString(e.Name()) || !ours(e.Name()) {
			continue
		}
		f, err := os.Open(filepath.Join(dir, e.Name()))
		if err != nil {
			continue
		}
		if filelock.TryLock(f) == nil {
			_ = filelock.RemoveLocked(f) // best effort: a leftover only wastes space
		}
		_ = f.Close() // it was not written to
	}
}

// writer and reader fail once their context is canceled.
type writer struct {
	ctx   context.Context // scoped to one write call
	f     *os.File
	pacer *vfs.Pacer // the disk may be shared with an engine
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
	ctx context.Context // scoped to one read call
	r   io.Reader
}

func (r *reader) Read(b []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.r.Read(b)
}
