// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cli

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill/stall/stalltest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/operator"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
)

// TestDrillScripts runs drills on real clusters. Their agents and engines use loop devices, in a directory with the
// layout of the local platform.
func TestDrillScripts(t *testing.T) {
	sweepKilled(t)
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata/drill",
		WorkdirRoot:         t.TempDir(), // the default root would be left behind as an empty directory
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		Setup: func(env *testscript.Env) error {
			work := env.WorkDir
			held, err := lockWorkDir(work)
			if err != nil {
				return err
			}
			env.Defer(func() {
				clearBelow(env.T(), work)
				_ = held.Close()
			})
			for _, name := range []string{"SERVER_PORT", "HTTP_PORT", "DNS_PORT"} {
				if err := setFreePort(env, name); err != nil {
					return err
				}
			}
			env.Setenv("HOLDFAST_HTTP_ADDR", "127.0.0.2:"+env.Getenv("HTTP_PORT"))
			return nil
		},
		Condition: func(cond string) (bool, error) {
			if cond != "disks" {
				return false, fmt.Errorf("unknown condition %s", cond)
			}
			_, err := os.Stat("/dev/loop-control")
			return err == nil && os.Getuid() == 0, nil
		},
		Cmds: map[string]func(ts *testscript.TestScript, neg bool, args []string){
			"agent":      agentRequest,
			"until":      until,
			"send":       sendSignal,
			"subst":      subst,
			"loopdisk":   loopDisk,
			"writable":   writable,
			"killthawer": killThawer,
		},
	})
}

// inUse is the name of a file in a script's directory that stays locked while its test runs.
const inUse = "in-use"

func lockWorkDir(work string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(work, inUse), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = f.Close() // the lock error is the one to report
		return nil, err
	}
	return f, nil
}

// sweepKilled removes the engines, agents and mounts that outlived a killed test run.
func sweepKilled(t *testing.T) {
	t.Helper()
	left, err := filepath.Glob(filepath.Join(os.TempDir(), t.Name()+"*", "*", "script-*", inUse))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range left {
		work := filepath.Dir(path)
		held, err := lockWorkDir(work)
		if err != nil {
			continue // its test is still running
		}
		clearBelow(sweeper{t}, work)
		_ = held.Close()
		if err := os.RemoveAll(filepath.Dir(filepath.Dir(work))); err != nil {
			t.Error(err)
		}
	}
}

// sweeper adapts testing.T to testscript.T for the cleanup functions, which only call Fatal.
type sweeper struct{ *testing.T }

func (s sweeper) Run(string, func(testscript.T)) {}
func (s sweeper) Verbose() bool                  { return testing.Verbose() }

// clearBelow kills the processes of a script and unmounts the disks in its directory.
func clearBelow(t testscript.T, work string) {
	thawBelow(work) // a process blocked on a frozen disk cannot be killed
	killAll(t, work)
	unmountBelow(t, work)
}

func mountsBelow(dir string) (points []string) {
	table, _ := mountinfo.Read() // unparsable lines do not belong to these tests
	for _, m := range table {
		if strings.HasPrefix(m.Point, dir+"/") {
			points = append(points, m.Point)
		}
	}
	return points
}

func thawBelow(dir string) {
	for _, p := range mountsBelow(dir) {
		stalltest.Thaw(p)
	}
}

func unmountBelow(t testscript.T, dir string) {
	for _, p := range slices.Backward(mountsBelow(dir)) { // disks before the file system that holds their images
		var err error
		for end := time.Now().Add(scriptTimeout); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			if err = unix.Unmount(p, 0); err == nil {
				break
			}
		}
		if err != nil {
			t.Fatal("unmount", p, err)
		}
	}
}

// loopDisk implements "loopdisk IMAGE POINT". It creates an ext4 image and mounts it.
func loopDisk(ts *testscript.TestScript, _ bool, args []string) {
	image, point := ts.MkAbs(args[0]), ts.MkAbs(args[1])
	for _, dir := range []string{filepath.Dir(image), point} {
		ts.Check(os.MkdirAll(dir, 0o700))
	}
	ts.Check(os.WriteFile(image, nil, 0o600))
	ts.Check(os.Truncate(image, 256<<20))
	ts.Check(ts.Exec("mkfs.ext4", "-q", "-F", image))
	ts.Check(ts.Exec("mount", "-o", "loop", image, point))
}

// writable implements "writable POINT". It fails unless a synced write to the disk completes.
func writable(ts *testscript.TestScript, _ bool, args []string) {
	ctx, cancel := context.WithTimeout(context.Background(), scriptTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "dd", "if=/dev/zero", "of="+filepath.Join(ts.MkAbs(args[0]), "written"), "bs=1", "count=1", "conv=fsync", "status=none")
	cmd.WaitDelay = time.Second
	done := make(chan error, 1) // buffered, so that the goroutine can exit after a timeout
	go func() { done <- cmd.Run() }()
	select {
	case err := <-done:
		ts.Check(err)
	case <-time.After(scriptTimeout + 2*time.Second): // dd is blocked in the kernel
		ts.Fatalf("the disk at %s is still frozen", args[0])
	}
}

// killThawer implements "killthawer". It sends SIGKILL to the thawer process of this script's drill.
func killThawer(ts *testscript.TestScript, _ bool, _ []string) {
	mark := []byte("\x00WORK=" + ts.Getenv("WORK") + "\x00")
	entries, err := os.ReadDir("/proc")
	ts.Check(err)
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		line, _ := os.ReadFile(filepath.Join("/proc", e.Name(), "cmdline")) // empty if the process has exited
		env, _ := os.ReadFile(filepath.Join("/proc", e.Name(), "environ"))
		if bytes.Contains(line, []byte(operator.ThawerArgs[1])) && bytes.Contains(append([]byte{0}, env...), mark) {
			ts.Check(syscall.Kill(pid, syscall.SIGKILL))
			return
		}
	}
	ts.Fatalf("no thawer is running")
}
