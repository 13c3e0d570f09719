// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
	"uuid"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// An invalid cluster is rejected before anything is created.
func TestBadCluster(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		change func(*platform.Cluster)
		words  string
	}{
		{"name with path traversal", func(c *platform.Cluster) { c.Nodes[0].Name = "../x" }, `"../x"`},
		{"empty name", func(c *platform.Cluster) { c.Nodes[0].Name = "" }, `""`},
		{"name with a space", func(c *platform.Cluster) { c.Nodes[0].Name = "a b" }, `"a b"`},
		{"no port", func(c *platform.Cluster) { c.Ports.Server = 0 }, "0 is not a port"},
		{"no such port", func(c *platform.Cluster) { c.Ports.HTTP = 65536 }, "65536 is not a port"},
		{"no size", func(c *platform.Cluster) { c.SideDisk.SizeBytes = 0 }, "0 bytes"},
		{"file system", func(c *platform.Cluster) { c.Stores[0].FileSystem = "btrfs" }, "btrfs"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, false, "a")
			tc.change(&f.cluster)
			failure(t, f.Preflight(t.Context(), f.cluster), nil, tc.words)
			_, err := f.Ensure(t.Context(), f.cluster, nil)
			failure(t, err, nil, tc.words)
			f.nothingLeft(t)
		})
	}
}

// Unsuitable file systems are rejected.
func TestBadFileSystem(t *testing.T) {
	t.Parallel()
	needRoot(t)
	for _, tc := range []struct {
		name    string
		flags   uintptr
		options string
		want    error
		later   error // the error of Ensure if Preflight is skipped
	}{
		{"read-only", unix.MS_RDONLY, "size=1m", unix.EROFS, unix.EROFS},
		{"noexec", unix.MS_NOEXEC, "size=1g", errNoExec, unix.EACCES},
		{"too small", 0, "size=1m", errSpace, unix.ENOSPC},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, false, "a")
			place := filepath.Dir(f.dir)
			if err := unix.Mount("holdfast-test", place, "tmpfs", tc.flags, tc.options); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() {
				if err := obliterateBelow(place); err != nil {
					t.Error(err)
				}
				unmountWhenIdle(t, place)
			})
			failure(t, f.Preflight(t.Context(), f.cluster), tc.want, place, "another disk")
			if got := tree(t, place); len(got) > 1 {
				t.Errorf("changed: %q", got)
			}
			_, err := f.Ensure(t.Context(), f.cluster, nil)
			failure(t, err, tc.later)
			if err := f.Destroy(t.Context(), f.cluster.ID, nil); err != nil {
				t.Error(err)
			}
			if got := tree(t, place); len(got) > 1 {
				t.Errorf("left: %q", got)
			}
		})
	}
}

// obliterateBelow removes the contents of dir but keeps dir.
func obliterateBelow(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, obliterate(filepath.Join(dir, e.Name())))
	}
	return err
}

// The error for a missing tool names its package.
func TestMissingTool(t *testing.T) {
	needRoot(t)
	f := newFixture(t, true, "a")
	t.Setenv("PATH", t.TempDir())
	if _, err := tool("mkfs.ext4"); err != nil {
		t.Errorf("outside of PATH: %v", err)
	}
	if _, err := tool("mkfs.nothing"); err == nil {
		t.Error("found mkfs.nothing")
	}
	if _, err := tool("mkfs.xfs"); err != nil {
		f.cluster.SideDisk.FileSystem = "xfs"
		failure(t, f.Preflight(t.Context(), f.cluster), nil, "mkfs.xfs", "xfsprogs")
	}
}

// Another state's cluster is neither changed nor destroyed.
func TestOtherCluster(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false, "a")
	st := f.start(t, f.ensure(t), "a")
	other := f.cluster
	other.ID = uuid.NewV4().String()
	failure(t, f.Preflight(t.Context(), other), errOther, f.cluster.ID, other.ID)
	_, err := f.Ensure(t.Context(), other, nil)
	failure(t, err, errOther, f.cluster.ID, other.ID)
	failure(t, f.Destroy(t.Context(), other.ID, nil), errOther, f.cluster.ID, other.ID)
	if now := f.running(t, "a"); now.Engine.PID != st.Engine.PID || now.Agent.PID != st.Agent.PID {
		t.Errorf("agent %d and engine %d were %d and %d", now.Agent.PID, now.Engine.PID, st.Agent.PID, st.Engine.PID)
	}
	f.destroy(t)
}

// Concurrent runs in one directory are serialized: both succeed, and one cluster results.
func TestTwoRuns(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false, "a")
	g := fixtureIn(t, f.dir, false, "a")
	g.cluster = f.cluster
	errs := make(chan error, 2) // one result each
	for _, x := range []*fixture{f, g} {
		go func() {
			_, err := x.Ensure(t.Context(), x.cluster, x.said.say)
			errs <- err
		}()
	}
	if err := errors.Join(<-errs, <-errs); err != nil {
		t.Fatal(err)
	}
	if n := len(pidsBelow(f.dir)); n != 1 {
		t.Errorf("%d processes, want the agent", n)
	}
	// Two concurrent destroys also succeed, in either order.
	for _, run := range []func() error{
		func() error { return f.Destroy(t.Context(), f.cluster.ID, nil) },
		func() error { return g.Destroy(t.Context(), g.cluster.ID, nil) },
	} {
		go func() { errs <- run() }()
	}
	if err := errors.Join(<-errs, <-errs); err != nil {
		t.Fatal(err)
	}
	f.nothingLeft(t)
}

// Files that another run creates during a lookup are not mistaken for foreign files or for leftovers.
func TestCreatedDuringLookup(t *testing.T) {
	t.Parallel()
	for _, made := range []string{"lock", "nodes/a/agent.lock"} {
		f := newFixture(t, false, "a")
		// A reader that finds no record opens the record's copy. The copy is a FIFO here, so it blocks the reader until the
		// test closes it.
		if err := errors.Join(os.MkdirAll(f.binDir(), 0o700), unix.Mkfifo(f.copyPath(), 0o600)); err != nil {
			t.Fatal(err)
		}
		done := make(chan error, 1)
		go func() {
			pipe, err := os.OpenFile(f.copyPath(), os.O_WRONLY, 0)
			path := filepath.Join(f.dir, made)
			done <- errors.Join(err, f.save(golden()), os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600), pipe.Close())
		}()
		want := golden()
		want.Version = recordVersion
		rec, err := f.loadRecord()
		if err := errors.Join(err, <-done, os.RemoveAll(f.dir)); err != nil || !rec.equal(want) {
			t.Errorf("with %s: %+v, %v", made, rec, err)
		}
	}
}

// A run that cannot get the lock reports the holder.
func TestLockedOut(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false, "a")
	if err := os.MkdirAll(f.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	unlock, err := f.lock(t.Context(), f.said.format)
	if err != nil {
		t.Fatal(err)
	}
	holder := fmt.Sprintf("pid %d", os.Getpid())
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, err := f.Ensure(t.Context(), f.cluster, f.said.say)
		failure(t, err, errBusy, f.dir, holder, "Wait for that process to exit")
		if d := time.Since(began); d < lockWait || d > lockWait+time.Second {
			t.Errorf("after %v", d)
		}
		if said := f.said.take(); len(said) != 1 {
			t.Errorf("got progress %q, want one line", said)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := f.Ensure(ctx, f.cluster, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("cancelled: %v", err)
		}
	})
	if err := unlock(); err != nil {
		t.Fatal(err)
	}
	f.nothingLeft(t)
}

func (s *transcript) format(format string, args ...any) { s.say(fmt.Sprintf(format, args...)) }
