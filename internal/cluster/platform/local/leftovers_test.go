// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
	"uuid"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/supervise"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	scratchdir "github.com/holdfastdb/terraform-provider-holdfast/test/scratch"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// disks puts a cluster's disk into a given state by attaching, mounting or freezing it.
type disks struct {
	t *testing.T
	v volume
}

func (f *fixture) disk(t *testing.T, name string) disks {
	d, mode := diskRecord(f.cluster.SideDisk), modePlain
	if *f.cfg.Root {
		mode = modeRoot
	}
	return disks{t, f.volume(mode, "a", name, d)}
}

// attach attaches the image to a device that stays attached without a mount.
func (d disks) attach() loop {
	d.t.Helper()
	dev, err := attach(d.v.image)
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { _ = dev.Close() })
	st, err := unix.IoctlLoopGetStatus64(int(dev.Fd()))
	if err == nil {
		st.Flags &^= unix.LO_FLAGS_AUTOCLEAR // as losetup does
		err = unix.IoctlLoopSetStatus64(int(dev.Fd()), st)
	}
	if err != nil {
		d.t.Fatal(err)
	}
	if err := dev.Close(); err != nil {
		d.t.Fatal(err)
	}
	return loop{number: int(st.Number), backing: d.v.image}
}

func (d disks) mount(dev loop, point string) {
	d.t.Helper()
	err := os.MkdirAll(point, 0o700)
	if err == nil {
		err = unix.Mount(dev.path(), point, "ext4", 0, "")
	}
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d disks) freeze(frozen bool) {
	d.t.Helper()
	if err := freeze(d.v.point, frozen); err != nil {
		d.t.Fatal(err)
	}
}

// freeze does what fsfreeze does.
func freeze(point string, frozen bool) error {
	dir, err := os.Open(point)
	if err != nil {
		return err
	}
	request := uint(fiThaw)
	if frozen {
		request--
	}
	return errors.Join(unix.IoctlSetInt(int(dir.Fd()), request, 0), dir.Close())
}

func (d disks) unmount() {
	d.t.Helper()
	unmountWhenIdle(d.t, d.v.point)
}

func unmountWhenIdle(t *testing.T, point string) {
	t.Helper()
	// A child that another test forks holds this process's open files until it calls exec, so retry.
	ctx := context.WithoutCancel(t.Context()) // it is canceled before a cleanup runs
	gone, err := pollUntil(ctx, bound, func() (bool, error) {
		err := unix.Unmount(point, 0)
		if errors.Is(err, unix.EBUSY) {
			return false, nil
		}
		return err == nil, err
	})
	if err != nil || !gone {
		t.Fatalf("%s is in use: %v", point, err)
	}
}

// mountElse mounts a file system that does not belong to the cluster.
func mountElse(t *testing.T, point string) {
	t.Helper()
	err := os.MkdirAll(point, 0o700)
	if err == nil {
		err = unix.Mount("somebody", point, "tmpfs", 0, "size=1m")
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(point, "theirs"), []byte("keep"), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(point, unix.MNT_DETACH) })
}

func stopAll(t *testing.T, f *fixture) {
	t.Helper()
	for _, pid := range pidsBelow(f.dir) {
		if err := stopProcess(t.Context(), process{Identity: identityOf(t, pid)}, 0, bound); err != nil {
			t.Fatal(err)
		}
	}
}

// The next run reuses leftovers in any state, and a destroy removes them.
func TestLeftovers(t *testing.T) {
	t.Parallel()
	needRoot(t)
	for _, tc := range []struct {
		name  string
		leave func(t *testing.T, f *fixture)
	}{
		{"an image without a device", func(t *testing.T, f *fixture) {
			f.disk(t, "data1").unmount()
		}},
		{"a device without a mount", func(t *testing.T, f *fixture) {
			f.disk(t, "data1").unmount()
			f.disk(t, "data1").attach()
		}},
		{"two devices without a mount", func(t *testing.T, f *fixture) {
			f.disk(t, "data1").unmount()
			f.disk(t, "data1").attach()
			f.disk(t, "data1").attach()
		}},
		{"a mount by hand", func(t *testing.T, f *fixture) {
			d := f.disk(t, "data1")
			d.unmount()
			d.mount(d.attach(), d.v.point)
		}},
		{"a mount on top of itself", func(t *testing.T, f *fixture) {
			point := f.disk(t, "data1").v.point
			if err := unix.Mount(point, point, "", unix.MS_BIND, ""); err != nil {
				t.Fatal(err)
			}
		}},
		{"a spare device in addition to the mounted one", func(t *testing.T, f *fixture) {
			f.disk(t, "data1").attach()
		}},
		{"images that were being formatted", func(t *testing.T, f *fixture) {
			for _, x := range []string{"A", "B"} {
				if err := os.WriteFile(f.disk(t, "data1").v.image+"."+x+".new", []byte("x"), 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}},
		{"a record and a binary that were being written", func(t *testing.T, f *fixture) {
			for _, path := range []string{f.recordPath() + ".new", filepath.Join(f.binDir(), binaryPrefix+"x.new")} {
				if err := os.WriteFile(path, []byte("{"), 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			for _, then := range []string{"continued", "destroyed"} {
				f := newFixture(t, true, "a")
				f.ensure(t)
				stopAll(t, f)
				note := filepath.Join(f.disk(t, "data1").v.point, "note")
				if err := os.WriteFile(note, []byte("hello"), 0o600); err != nil {
					t.Fatal(err)
				}
				tc.leave(t, f)
				if then == "continued" {
					f.start(t, f.ensure(t), "a")
					if b, err := os.ReadFile(note); err != nil || string(b) != "hello" {
						t.Errorf("afterwards: %q %v", b, err)
					}
					if left := loopsBelow(f.dir); len(left) != 2 {
						t.Errorf("devices %+v, want one for each of the two disks", left)
					}
				}
				f.destroy(t)
			}
		})
	}
}

// A destroy neither enters nor unmounts a foreign mount. It reports the mount point, and succeeds once the mount is
// gone.
func TestForeignMount(t *testing.T) {
	t.Parallel()
	needRoot(t)
	for _, tc := range []struct {
		name, at string
		root     bool
		leave    bool // Ensure tolerates the mount
	}{
		{"over a disk's mount point", "nodes/a/data1", true, false},
		{"over a plain directory", "nodes/a/data1", false, true},
		{"inside a disk", "nodes/a/side/x", true, true},
		{"next to the disks", "nodes/a/x", true, true},
		{"over the nodes", "nodes", false, true},
		{"over the binaries", "bin", false, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, tc.root, "a")
			f.ensure(t)
			point := filepath.Join(f.dir, tc.at)
			mountElse(t, point)
			if !tc.leave {
				_, err := f.Ensure(t.Context(), f.cluster, nil)
				failure(t, err, errMountPoint, "umount "+point)
			}
			err := f.Destroy(t.Context(), f.cluster.ID, nil)
			failure(t, err, errMountPoint, "umount "+point, "nothing was removed")
			if b, err := os.ReadFile(filepath.Join(point, "theirs")); err != nil || string(b) != "keep" {
				t.Errorf("theirs: %q %v", b, err)
			}
			unmountWhenIdle(t, point)
			f.destroy(t)
		})
	}
}

// A destroy does not follow a directory that was replaced by a symbolic link.
func TestLink(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false, "a")
	f.ensure(t)
	stopAll(t, f)
	moved := filepath.Join(filepath.Dir(f.dir), "moved")
	if err := errors.Join(os.Rename(f.nodesDir(), moved), os.Symlink(moved, f.nodesDir())); err != nil {
		t.Fatal(err)
	}
	failure(t, f.Destroy(t.Context(), f.cluster.ID, nil), errLink, f.nodesDir())
	if _, err := os.Stat(filepath.Join(moved, "a")); err != nil {
		t.Error(err)
	}
	if err := errors.Join(os.Remove(f.nodesDir()), os.Rename(moved, f.nodesDir())); err != nil {
		t.Fatal(err)
	}
	f.destroy(t)
}

// A destroy keeps a foreign file and its directory.
func TestForeignFile(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false, "a")
	f.ensure(t)
	theirs := filepath.Join(f.dir, "theirs")
	if err := os.WriteFile(theirs, []byte("keep"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := f.Destroy(t.Context(), f.cluster.ID, nil); err != nil {
		t.Fatal(err)
	}
	if got := tree(t, f.dir); len(got) != 2 || got[theirs] != "keep" {
		t.Errorf("left: %q", got)
	}
}

// A destroy fails, and keeps the image, while the device is also mounted elsewhere.
func TestMountedElsewhere(t *testing.T) {
	t.Parallel()
	needRoot(t)
	f := newFixture(t, true, "a")
	f.ensure(t)
	d := f.disk(t, "side")
	at, err := loopsOf(d.v.image)
	if err != nil || len(at) != 1 {
		t.Fatal(at, err)
	}
	elsewhere := filepath.Join(filepath.Dir(f.dir), "elsewhere")
	d.mount(at[0], elsewhere)
	failure(t, f.Destroy(t.Context(), f.cluster.ID, nil), errInUse, "umount "+elsewhere)
	if _, err := os.Stat(d.v.image); err != nil {
		t.Error(err)
	}
	unmountWhenIdle(t, elsewhere)
	f.destroy(t)
}

// An image that is mounted through two devices is rejected, because that corrupts its file system.
func TestMountedTwice(t *testing.T) {
	t.Parallel()
	needRoot(t)
	f := newFixture(t, true, "a")
	f.ensure(t)
	d := f.disk(t, "side")
	elsewhere := filepath.Join(filepath.Dir(f.dir), "elsewhere")
	d.mount(d.attach(), elsewhere)
	_, err := f.Ensure(t.Context(), f.cluster, nil)
	failure(t, err, errTwoDevices, "fsck")
	unmountWhenIdle(t, elsewhere)
	f.ensure(t)
	f.destroy(t)
}

// writesBelow reports whether a thread of the process is in pwrite on a file under dir. State D would not prove that a
// frozen disk blocks it, because every page fault enters that state briefly.
func writesBelow(pid int, dir string) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/syscall", pid)) // the pattern is valid
	return slices.ContainsFunc(threads, func(path string) bool {
		b, _ := os.ReadFile(path) // the thread may have exited
		var call, fd int
		if _, err := fmt.Sscanf(string(b), "%d 0x%x", &call, &fd); err != nil || call != unix.SYS_PWRITE64 {
			return false
		}
		file, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", pid, fd))
		return err == nil && strings.HasPrefix(file, dir+"/")
	})
}

// A frozen file system blocks its engine in the kernel, and keeps its device busy after an unmount. A destroy thaws it.
func TestFrozen(t *testing.T) {
	t.Parallel()
	needRoot(t)
	f := newFixture(t, true, "a")
	st := f.start(t, f.ensure(t), "a")
	d := f.disk(t, "data1")
	commit(t, st)
	d.freeze(true)
	// The engine blocks in a write, so it does not exit when it is killed.
	client := engineClient(t, st)
	go func() { _ = client.Delete(t.Context(), "held", api.Write{}) }() // returns when the engine exits
	wait.Within(t, bound, "a write of the engine is held", func() bool { return writesBelow(st.Engine.PID, d.v.point) })
	// An apply attributes the sockets to the engine both before and after the kill.
	f.ensure(t)
	if err := syscall.Kill(st.Engine.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	f.ensure(t)
	if !alive(identityOf(t, st.Engine.PID)) {
		t.Error("test precondition failed: the engine was not blocked")
	}
	f.said.take()
	f.destroy(t)
	said := strings.Join(f.said.take(), "\n")
	if before, _, thawed := strings.Cut(said, "thawed"); !thawed || strings.Contains(before, "stopping the engine") {
		t.Errorf("the destroy did not thaw the disk before it waited for the engine:\n%s", said)
	}
}

// A file system that was unmounted while frozen keeps its device busy. A destroy keeps the image, and the advice in its
// error works.
func TestFrozenAndUnmounted(t *testing.T) {
	t.Parallel()
	needRoot(t)
	f := newFixture(t, true, "a")
	f.ensure(t)
	d := f.disk(t, "side")
	at, err := loopsOf(d.v.image)
	if err != nil || len(at) != 1 {
		t.Fatal(at, err)
	}
	d.freeze(true)
	d.unmount()
	failure(t, f.Destroy(t.Context(), f.cluster.ID, nil), errInUse, "mount "+at[0].path(), "fsfreeze -u")
	if _, err := os.Stat(d.v.image); err != nil {
		t.Error(err)
	}
	d.mount(at[0], d.v.point)
	d.freeze(false)
	d.unmount()
	f.destroy(t)
}

// A recorded PID identifies a process only together with its start time and boot ID. A process that reuses the PID is
// never signalled.
func TestStalePID(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false, "a")
	f.ensure(t)
	stopAll(t, f)
	bystander := exec.Command("sleep", "1000")
	if err := bystander.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = bystander.Process.Kill(); _ = bystander.Wait() })
	theirs := identityOf(t, bystander.Process.Pid)
	for _, stale := range []supervise.Identity{
		{PID: theirs.PID, StartTicks: theirs.StartTicks - 1, BootID: theirs.BootID},
		{PID: theirs.PID, StartTicks: theirs.StartTicks, BootID: "an earlier boot"},
		{PID: 1, StartTicks: 0, BootID: theirs.BootID},
		{PID: 0}, {PID: -1},
	} {
		for _, role := range []string{roleAgent, roleEngine} {
			b, err := json.Marshal(stale)
			if err == nil {
				err = os.WriteFile(filepath.Join(f.nodeDir("a"), role+"-process.json"), b, 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if got, err := f.processes(); err != nil || len(got) > 0 {
			t.Errorf("%+v: processes %+v %v", stale, got, err)
		}
	}
	// As a control, the record of a live process is recognized.
	b, err := json.Marshal(theirs)
	if err == nil {
		err = os.WriteFile(filepath.Join(f.nodeDir("a"), roleEngine+"-process.json"), b, 0o600)
	}
	if got, perr := f.processes(); err != nil || perr != nil || len(got) != 1 || got[0].Identity != theirs {
		t.Errorf("processes %+v %v %v", got, err, perr)
	}
	if err := os.WriteFile(filepath.Join(f.nodeDir("a"), roleEngine+"-process.json"), []byte(`{"pid":`), 0o600); err != nil {
		t.Fatal(err)
	}
	f.destroy(t)
	if !alive(theirs) {
		t.Error("an unrelated process was killed")
	}
}

// A process with a matching command line does not belong to the cluster if its binary is in another directory.
func TestUnrelatedProcesses(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false, "a")
	f.ensure(t)
	args := []string{roleEngine, "-config-file", filepath.Join(f.nodeDir("a"), "engine.json")}
	stranger := exec.Command(f.cluster.Binary, args...)
	stranger.Args[0] = "x"
	stranger.Env = append(os.Environ(), doomedVariable+"="+bystander)
	if err := stranger.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = stranger.Process.Kill(); _ = stranger.Wait() })
	g := newFixture(t, false, "a")
	g.start(t, g.ensure(t), "a")
	if role, node, ok := f.parseCommand(append([]string{"x"}, args...)); role != roleEngine || node != "a" || !ok {
		t.Fatal("test precondition failed: the command line does not match the cluster")
	}
	f.destroy(t)
	if !alive(identityOf(t, stranger.Process.Pid)) {
		t.Error("a process with a matching command line and another binary was killed")
	}
	g.running(t, "a")
	g.destroy(t)
}

// Without a majority of other nodes, a lost disk is not replaced by an empty one.
func TestLostDisk(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, root bool) {
		t.Parallel()
		f := newFixture(t, root, "a")
		f.ensure(t)
		stopAll(t, f)
		d := f.disk(t, "data1")
		lost := d.v.point
		if root {
			d.unmount()
			lost = d.v.image
		}
		if err := os.Rename(lost, lost+".away"); err != nil {
			t.Fatal(err)
		}
		_, err := f.Ensure(t.Context(), f.cluster, nil)
		failure(t, err, errLost, lost, "Restore it")
		_, err = f.Pending(t.Context(), f.cluster)
		failure(t, err, errLost, lost, "Restore it")
		if _, err := os.Lstat(lost); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the lost disk was recreated: %v", err)
		}
		if err := os.Rename(lost+".away", lost); err != nil {
			t.Fatal(err)
		}
		f.ensure(t)
		// An image that is deleted while mounted is also reported, and a destroy still finds its device.
		if root {
			if err := os.Remove(lost); err != nil {
				t.Fatal(err)
			}
			_, err := f.Ensure(t.Context(), f.cluster, nil)
			failure(t, err, errLost, lost)
			_, err = f.Pending(t.Context(), f.cluster)
			failure(t, err, errLost, lost)
		}
		f.destroy(t)
	})
}

// If the other nodes form a majority, a lost disk is recreated, and the plan announces it.
func TestLostDiskIsRecreated(t *testing.T) {
	t.Parallel()
	needRoot(t)
	f := newFixture(t, true, "a", "b", "c")
	f.ensure(t)
	stopAll(t, f)
	for _, name := range []string{"data1", "side"} {
		d := f.disk(t, name)
		d.unmount()
		if err := os.Remove(d.v.image); err != nil {
			t.Fatal(err)
		}
	}
	pending := func(want platform.Pending) {
		t.Helper()
		if got, err := f.Pending(t.Context(), f.cluster); err != nil || !maps.EqualFunc(got, want, slices.Equal) {
			t.Errorf("pending: %v, %v, want %v", got, err, want)
		}
	}
	lines := []string{"the store of a is lost with its disk data1: a blank one is created, and the server rejoins", "its side disk is lost: creating a blank one"}
	pending(platform.Pending{"a": {{Text: lines[0]}, {Text: lines[1]}}})
	f.said.take()
	f.ensure(t)
	said := f.said.take()
	for _, line := range lines {
		if !slices.Contains(said, "node a: "+line) {
			t.Errorf("progress does not contain %q:\n%s", line, strings.Join(said, "\n"))
		}
	}
	pending(platform.Pending{})
	f.destroy(t)
}

// A corrupt file system is reported and not formatted.
func TestDamagedImage(t *testing.T) {
	t.Parallel()
	needRoot(t)
	f := newFixture(t, true, "a")
	f.ensure(t)
	stopAll(t, f)
	d := f.disk(t, "data1")
	d.unmount()
	image, err := os.OpenFile(d.v.image, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = image.WriteAt(make([]byte, 4096), 0) // the superblock
	if err := errors.Join(err, image.Sync(), image.Close()); err != nil {
		t.Fatal(err)
	}
	_, err = f.Ensure(t.Context(), f.cluster, nil)
	failure(t, err, syscall.EINVAL, d.v.image, "nothing was formatted")
	f.destroy(t)
}

// The error for a binary that fails to start includes its output.
func TestBadBinary(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false, "a")
	script := filepath.Join(filepath.Dir(f.dir), "holdfast")
	if err := os.WriteFile(script, []byte("#!/bin/sh\necho no such luck >&2\nexit 3\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	good := f.cluster.Binary
	f.cluster.Binary = script
	_, err := f.Ensure(t.Context(), f.cluster, nil)
	failure(t, err, errAgentEnded, "no such luck", "exit status 3", "agent.log")
	f.cluster.Binary = good
	f.ensure(t)
	for _, path := range []string{"", filepath.Dir(script), script + "-missing", f.recordPath()} {
		c := f.cluster
		c.Binary = path
		failure(t, f.Preflight(t.Context(), c), nil, fmt.Sprintf("%q", path), "go build")
	}
	f.destroy(t)
	if strings.Contains(fmt.Sprint(tree(t, filepath.Dir(f.dir))), "cluster.json") {
		t.Error("a record is left")
	}
}

// A cluster with a corrupt record is recovered from the copy. Without either file it is recognized by its leftovers,
// and while it has data only a destroy may touch it.
func TestWithoutRecord(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, root bool) {
		t.Parallel()
		f := newFixture(t, root, "a")
		f.start(t, f.ensure(t), "a")
		if err := os.WriteFile(f.recordPath(), []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, id, ok, err := f.Adopt(t.Context()); id != f.cluster.ID || !ok || err != nil {
			t.Errorf("with a damaged record: %q, %t, %v", id, ok, err)
		}
		f.ensure(t)
		if rec, err := f.loadRecord(); err != nil || rec.Stale {
			t.Errorf("the record was not written again: %+v, %v", rec, err)
		}

		if err := errors.Join(os.Remove(f.recordPath()), os.Remove(f.copyPath())); err != nil {
			t.Fatal(err)
		}
		other := f.cluster
		other.ID = uuid.NewV4().String()
		_, err := f.Ensure(t.Context(), other, nil)
		failure(t, err, errUnrecorded, "still have data: a", "new directory")
		failure(t, f.Destroy(t.Context(), "other", nil), errOther)
		f.running(t, "a")
		f.destroy(t)
	})
}

func engineClient(t *testing.T, st agentapi.Status) *api.Client {
	t.Helper()
	client, err := api.New(api.Config{Addresses: []string{st.Engine.HTTPAddress}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// commit waits until an engine has committed a write. It uses a delete, because disks this small reject new data.
func commit(t *testing.T, st agentapi.Status) {
	t.Helper()
	client := engineClient(t, st)
	ctx, cancel := context.WithTimeout(t.Context(), bound)
	defer cancel()
	for ; ; time.Sleep(10 * time.Millisecond) {
		err := client.Delete(ctx, "k", api.Write{})
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("no write was committed: %v", err)
		}
	}
}

// wipe removes the cluster's directory under its running node. It first waits for a write to commit: until then the
// engine is still creating directories, and would create its store again.
func (f *fixture) wipe(t *testing.T, st agentapi.Status) {
	t.Helper()
	commit(t, st)
	if err := scratchdir.Wipe(f.dir); err != nil {
		t.Fatal(err)
	}
}

// The leftovers of a running cluster whose directory was removed do not block a new cluster.
func TestDirectoryRemoved(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, root bool) {
		t.Parallel()
		f := newFixture(t, root, "a")
		f.wipe(t, f.start(t, f.ensure(t), "a"))
		if len(leftovers(f.dir)) == 0 {
			t.Fatal("test precondition failed: no leftovers")
		}
		f.Expect(f.cluster.ID)
		if _, id, ok, err := f.Adopt(t.Context()); id != f.cluster.ID || ok || err != nil {
			t.Errorf("%q, %t, %v, want one that is half destroyed", id, ok, err)
		}
		f.cluster.ID = uuid.NewV4().String()
		f.wipe(t, f.start(t, f.ensure(t), "a"))
		f.destroy(t)
	})
}
