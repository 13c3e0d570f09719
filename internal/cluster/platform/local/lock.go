// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// lockWait is how long one run waits for another in the same directory.
const lockWait = 30 * time.Second

var errBusy = errors.New("another run has locked it")

// lock locks the directory until unlock is called or this process exits. It returns os.ErrNotExist if the directory
// does not exist. If no cluster exists at that point, unlock also removes the lock file and the empty directory.
func (l *Local) lock(ctx context.Context, say say) (unlock func() error, err error) {
	deadline := time.Now().Add(lockWait)
	told := false
	var taken time.Time
	for {
		f, holder, err := tryLock(l.lockPath())
		if err != nil {
			return nil, l.failed("lock "+l.dir, err)
		}
		if f != nil {
			return func() error { return errors.Join(l.tidy(), f.Close()) }, nil
		}
		// Each holder writes the file, and gets the full time, because the nodes of a pool take many turns.
		if fi, err := os.Stat(l.lockPath()); err == nil && !fi.ModTime().Equal(taken) {
			taken = fi.ModTime()
			deadline = time.Now().Add(lockWait)
		}
		if !told {
			told = true
			say("waiting for another run in %s (pid %s)", l.dir, holder)
		}
		if time.Now().After(deadline) {
			return nil, &problem.Cause{What: "cannot work on " + l.dir, Err: fmt.Errorf("%w: pid %s, for at least %s", errBusy, holder, lockWait),
				Next: "Wait for that process to exit, or stop it, and try again."}
		}
		if !retry.Sleep(ctx, 50*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}

// tidy removes the lock file, and the directory if it is then empty, unless a cluster record exists. The caller must
// hold the lock.
func (l *Local) tidy() error {
	if _, err := os.Lstat(l.recordPath()); !errors.Is(err, os.ErrNotExist) {
		return nil // a cluster exists, or may exist
	}
	if err := errors.Join(remove(l.recordPath()+".new"), remove(l.lockPath())); err != nil {
		return err
	}
	err := remove(l.dir)
	if errors.Is(err, os.ErrPermission) { // the parent is not writable, so the empty directory stays
		return nil
	}
	if err != nil {
		return err
	}
	return syncDir(filepath.Dir(l.dir))
}

// tryLock returns the locked file, or nil and the PID of the lock's holder.
func tryLock(path string) (*os.File, string, error) {
	for {
		f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
		if err != nil {
			return nil, "", err
		}
		if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
			b, _ := io.ReadAll(io.LimitReader(f, 32)) // for the message only
			_ = f.Close()                             // nothing was written
			if !errors.Is(err, unix.EWOULDBLOCK) {
				return nil, "", fmt.Errorf("lock %s: %w", path, err)
			}
			return nil, strings.TrimSpace(string(b)), nil
		}
		// The previous holder may have removed the file, so check that path still names the file that was locked.
		if same(f, path) {
			err = f.Truncate(0)
			if err == nil {
				_, err = f.WriteAt([]byte(strconv.Itoa(os.Getpid())+"\n"), 0)
			}
			if err != nil {
				_ = f.Close() // the earlier error takes precedence
				return nil, "", err
			}
			return f, "", nil
		}
		_ = f.Close() // the file was unlinked; retry
	}
}

func same(f *os.File, path string) bool {
	a, err := f.Stat()
	if err != nil {
		return false
	}
	b, err := os.Stat(path)
	return err == nil && os.SameFile(a, b)
}
