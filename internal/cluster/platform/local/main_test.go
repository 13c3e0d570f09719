// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/supervise"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
	scratchdir "github.com/holdfastdb/terraform-provider-holdfast/test/scratch"
)

// All clusters are under one directory, holdfast-local-test-* in TMPDIR, which this process keeps locked. A test
// process that is killed, for example by a timeout, leaves agents, mounts and devices behind. The next test process
// removes every such directory that is not locked.

// Main runs the tests, or acts as the child process that gets killed.
func Main(m *testing.M) int {
	if order := os.Getenv(doomedVariable); order != "" {
		return doomed(order)
	}
	return testMain(m)
}

// BinaryPrefix is the prefix of the name that install gives the holdfast binary.
const BinaryPrefix = binaryPrefix

// dirs manages the scratch directories of test processes.
var dirs = scratchdir.Kind{Prefix: "holdfast-local-test-", Release: release}

var scratch string // the directory of this process

func testMain(m *testing.M) (code int) {
	fail := func(err error) int {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	if err := dirs.Sweep(); err != nil {
		fmt.Fprintln(os.Stderr, err) // not fatal
	}
	own, err := dirs.Make()
	if err != nil {
		return fail(err)
	}
	scratch = own.Path
	code = m.Run()
	if left := leftovers(scratch); len(left) > 0 {
		code = fail(fmt.Errorf("the tests left behind: %s", strings.Join(left, "; ")))
	}
	if err := own.Remove(); err != nil {
		return fail(err)
	}
	return code
}

// leftovers lists the processes, mounts and loop devices that belong to dir.
func leftovers(dir string) []string {
	var left []string
	for _, pid := range pidsBelow(dir) {
		left = append(left, fmt.Sprintf("process %d", pid))
	}
	for _, m := range mountsBelow(dir) {
		left = append(left, "mount "+m.Point)
	}
	for _, d := range loopsBelow(dir) {
		left = append(left, d.path()+" of "+d.backing)
	}
	return left
}

// obliterate removes dir with its processes, mounts and loop devices.
func obliterate(dir string) error {
	if err := release(dir); err != nil {
		return err
	}
	return os.RemoveAll(dir)
}

// release removes the processes, mounts and loop devices of dir, without using the code under test. dir must be in a
// test's scratch directory.
func release(dir string) error {
	for bound := time.Now().Add(20 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		for _, pid := range pidsBelow(dir) {
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may have just exited
		}
		for _, m := range slices.Backward(mountsBelow(dir)) {
			_ = freeze(m.Point, false)                      // fails unless it is frozen
			_ = unix.Unmount(m.Point, unix.UMOUNT_NOFOLLOW) // a busy mount is retried
		}
		for _, d := range loopsBelow(dir) {
			unfreeze(d, filepath.Join(dir, "thaw"))
			_ = detach(d) // as above
		}
		left := leftovers(dir)
		if len(left) == 0 {
			return nil
		}
		if time.Now().After(bound) {
			return fmt.Errorf("%s cannot be removed: %s", dir, strings.Join(left, "; "))
		}
	}
}

// unfreeze thaws a file system that was unmounted while frozen.
func unfreeze(d loop, point string) {
	if os.MkdirAll(point, 0o700) == nil && unix.Mount(d.path(), point, "ext4", 0, "") == nil {
		_ = freeze(point, false)
		_ = unix.Unmount(point, 0)
	}
}

// pidsBelow returns the processes that run a binary below dir.
func pidsBelow(dir string) []int {
	exes, _ := filepath.Glob("/proc/[0-9]*/exe") // the pattern is valid
	var pids []int
	for _, path := range exes {
		exe, err := os.Readlink(path)
		if pid, aerr := strconv.Atoi(filepath.Base(filepath.Dir(path))); err == nil && aerr == nil && strings.HasPrefix(exe, dir+"/") {
			pids = append(pids, pid)
		}
	}
	return pids
}

func mountsBelow(dir string) []mountinfo.Mount {
	found, err := mounts(func(m mountinfo.Mount) bool { return strings.HasPrefix(m.Point, dir+"/") })
	if err != nil {
		panic(err)
	}
	return found
}

func loopsBelow(dir string) []loop {
	if !mayMount() {
		return nil
	}
	var found []loop
	files, _ := filepath.Glob("/sys/block/loop*/loop/backing_file") // the pattern is valid
	for _, file := range files {
		b, err := os.ReadFile(file)
		n, aerr := strconv.Atoi(strings.TrimPrefix(filepath.Base(filepath.Dir(filepath.Dir(file))), "loop"))
		if err == nil && aerr == nil && strings.HasPrefix(string(b), dir+"/") {
			found = append(found, loop{number: n, backing: strings.TrimSpace(string(b))})
		}
	}
	return found
}

// doomedVariable turns the test binary into a run that is killed at a given step. Its name lacks the HOLDFAST_ prefix,
// so agents do not inherit it.
const doomedVariable = "LOCAL_TEST_DOOMED"

// bystander, as the value of doomedVariable, makes the process sleep.
const bystander = "bystander"

// order holds the instructions for the child process.
type order struct {
	Config  Config
	Cluster json.RawMessage // platform.Cluster
	Destroy bool
	// KillAt is the step, counting from 1, after whose progress line the process kills itself.
	KillAt int
}

// identityOf returns a process's identity, and fails the test if the process does not exist.
func identityOf(t *testing.T, pid int) supervise.Identity {
	t.Helper()
	id, err := supervise.Identify(pid)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// tree maps each path under dir to its content, or to its type if it is not a regular file.
func tree(t *testing.T, dir string) map[string]string {
	t.Helper()
	found := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if found[path] = d.Type().String(); !d.Type().IsRegular() {
			return nil
		}
		b, err := os.ReadFile(path)
		found[path] = string(b)
		return err
	})
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	return found
}
