// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill/stall"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
)

// inside is the environment variable that marks the process in the namespaces. Its value is the work directory.
const inside = "HOLDFAST_BENCH_INSIDE"

func inNamespace() bool { return os.Getenv(inside) != "" }

// exitCode is an error that makes this process exit with the inner process's code.
type exitCode int

func (c exitCode) Error() string { return fmt.Sprintf("exit code %d", int(c)) }

// enterNamespace re-executes this binary in a new mount and PID namespace and waits for it.
//
// The inner process is the namespace's init, so the kernel kills the nodes however it exits. The last exit releases the
// mounts, and with them the loop devices, whose images were unlinked after mounting. The inner process is killed when
// this process dies.
func enterNamespace(ctx context.Context, o options, args []string) (err error) {
	runtime.LockOSThread() // Pdeathsig watches the thread that started it
	defer runtime.UnlockOSThread()
	self, err := os.Executable()
	if err != nil {
		return err
	}
	if o.peers {
		args = append(args, "-etcd", o.etcd)
	}
	// The directory stays empty outside the namespace, and has a tmpfs mounted on it inside. It is the only thing left
	// behind if this process receives SIGKILL.
	work, err := os.MkdirTemp("", "holdfast-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.Remove(work)) }()
	cmd := exec.Command(self, args...)
	cmd.Env = append(os.Environ(), inside+"="+work)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if len(o.scenarios)+len(o.topology.rows) > 0 {
		done, err := lendThawer(cmd, self)
		if err != nil {
			return err
		}
		defer done()
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   syscall.CLONE_NEWPID,
		Unshareflags: syscall.CLONE_NEWNS, // also makes every mount private
		Setpgid:      true,                // so that it receives ^C only once, from this process
		Pdeathsig:    syscall.SIGKILL,
	}
	err = cmd.Start()
	for _, f := range cmd.ExtraFiles {
		_ = f.Close() // now owned by the inner process
	}
	if err != nil {
		return fmt.Errorf("entering namespaces: %w: run it without root to use directories instead", err)
	}
	done := make(chan error, 1) // from the goroutine below, once
	go func() { done <- cmd.Wait() }()
	select {
	case err = <-done:
	case <-ctx.Done():
		_ = cmd.Process.Signal(syscall.SIGTERM) // it may have exited already
		err = <-done
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() > 0 {
		return exitCode(exit.ExitCode())
	}
	return err
}

// thawerFD is the inner process's file descriptor for the thawer's socket.
const thawerFD = 3

// lendThawer starts a thawer and passes its socket to the inner process. The thawer must run outside the namespace.
// Inside, it would be killed with the other processes, and those blocked on a frozen disk could never exit. Only the
// inner process holds the socket, so all disks are thawed when it dies.
func lendThawer(inner *exec.Cmd, self string) (done func(), err error) {
	thawer, conn, err := stall.Spawn([]string{self, thawerArg})
	if err != nil {
		return nil, err
	}
	inner.ExtraFiles = []*os.File{conn}
	return func() { _ = thawer.Wait() }, nil // returns once the socket is closed
}

// attachThawer is called once, in the inner process.
func attachThawer() (*stall.Thawer, error) {
	syscall.CloseOnExec(thawerFD) // the nodes must not inherit it
	return stall.Attach(os.NewFile(thawerFD, "thawer"))
}

// makeWork creates the directory for configurations, logs and mount points, and returns a function that removes it. In
// the namespaces, the directory is a tmpfs that disappears with them, and /proc is remounted to show their processes.
func makeWork() (work string, remove func(), err error) {
	if !inNamespace() {
		work, err = os.MkdirTemp("", "holdfast-bench-")
		return work, func() { _ = os.RemoveAll(work) }, err
	}
	work = os.Getenv(inside)
	if err := syscall.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		return "", nil, fmt.Errorf("mounting /proc: %w", err)
	}
	if err := leaveDisks(); err != nil {
		return "", nil, err
	}
	if err := syscall.Mount("tmpfs", work, "tmpfs", 0, ""); err != nil {
		return "", nil, fmt.Errorf("mounting a work directory: %w", err)
	}
	return work, func() {}, nil
}

// leaveDisks unmounts the disks of local clusters that this namespace inherited. Those mounts would prevent the loop
// devices from being detached if such a cluster is destroyed during the benchmark.
func leaveDisks() error {
	mounts, err := mountinfo.Read()
	if err != nil {
		return fmt.Errorf("reading the mount table: %w", err)
	}
	const loop = 7 // the major number of loop devices
	for _, m := range slices.Backward(mounts) {
		if m.Major != loop || !strings.Contains(m.Point, "/nodes/") {
			continue
		}
		if err := syscall.Unmount(m.Point, syscall.MNT_DETACH); err != nil {
			return fmt.Errorf("leaving the mount %s: %w", m.Point, err)
		}
	}
	return nil
}
