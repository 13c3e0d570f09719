// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package provision

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"os/user"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nss"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/resident"
)

const (
	shellPath = "/bin/sh"
	// searchPath is the PATH of commands. They do not inherit the agent's environment, so the effect of a step does not
	// depend on how the agent was started.
	searchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

	// grace is how long to wait for a command to exit after SIGTERM, and again after SIGKILL.
	grace = 5 * time.Second
)

// runShell runs the text of a step once.
func runShell(ctx context.Context, node string, s *Step, g runInputs) error {
	script, err := memfd(s.Shell.text())
	if err != nil {
		return err
	}
	defer func() { _ = script.Close() }() // in memory
	interpreter := s.Shell.Interpreter
	if len(interpreter) == 0 {
		interpreter = []string{shellPath, "-eu"}
	}
	return runCommand(ctx, node, s, g, slices.Concat(interpreter, []string{"/dev/fd/3"}), script)
}

// runCommand runs args for a step. script, which may be nil, becomes its descriptor 3. It returns after the command has exited
// and the rest of its process group has been killed, or with ErrHeld if the command is still blocked in the kernel after
// SIGKILL. Secrets are redacted from the error.
func runCommand(ctx context.Context, node string, s *Step, g runInputs, args []string, script *os.File) error {
	sh := s.Shell
	who, err := credentials(sh.User)
	if err != nil {
		return err
	}
	out := newOutput(g)
	cmd := exec.Command(args[0], args[1:]...) // CommandContext would not kill the whole process group
	cmd.ExtraFiles = []*os.File{script}
	if g.lock != nil {
		cmd.ExtraFiles = append(cmd.ExtraFiles, g.lock)
	}
	live := newLines(s.Name, g)
	defer live.close()
	cmd.Stdout = io.MultiWriter(out, live)
	cmd.Stderr = cmd.Stdout // one pipe, which keeps their order
	cmd.WaitDelay = grace   // for a pipe that a process outside the group keeps open
	cmd.Dir = "/"
	if sh.Dir != "" {
		cmd.Dir = sh.Dir
	}
	cmd.Env = environment(node, s, who)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Credential: who.credential}
	resident.Prefetch(cmd)
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", args[0], err)
	}
	return wait(ctx, cmd, sh.validExitCodes(), out)
}

// wait waits for a started command, and terminates it when ctx is done.
func wait(ctx context.Context, cmd *exec.Cmd, valid []int, out *output) error {
	exited := make(chan struct{}) // closed by the goroutine below when the shell is a zombie
	go func() {
		// WNOWAIT leaves a zombie, which reserves the process ID so that the group can be signaled below.
		for {
			err := unix.Waitid(unix.P_PID, cmd.Process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil)
			if !errors.Is(err, unix.EINTR) {
				close(exited)
				return
			}
		}
	}()
	var cause error
	select {
	case <-exited:
	case <-ctx.Done():
		cause = context.Cause(ctx)
		signalGroup(cmd, syscall.SIGTERM)
		if !within(exited, grace) {
			signalGroup(cmd, syscall.SIGKILL)
			if !within(exited, grace) {
				go func() { <-exited; _ = cmd.Wait() }() // reaps the shell when it finally exits
				return failure(fmt.Errorf("%w: %w", cause, ErrHeld), out)
			}
		}
	}
	signalGroup(cmd, syscall.SIGKILL) // the remaining processes of the group
	err := cmd.Wait()
	if cause != nil {
		return failure(cause, out)
	}
	if err != nil && cmd.ProcessState == nil {
		return failure(err, out)
	}
	if code := cmd.ProcessState.ExitCode(); slices.Contains(valid, code) {
		return nil
	}
	if err == nil { // exit code 0, which is not among the valid ones
		err = errors.New(cmd.ProcessState.String())
	}
	return failure(err, out)
}

func within(c <-chan struct{}, d time.Duration) bool {
	select {
	case <-c:
		return true
	case <-time.After(d):
		return false
	}
}

// signalGroup signals every process in the command's group. An empty group is not an error.
func signalGroup(cmd *exec.Cmd, sig syscall.Signal) { _ = syscall.Kill(-cmd.Process.Pid, sig) }

// A commandError is a failed attempt, with the tail of its output.
type commandError struct {
	err    error
	output string
}

func failure(err error, out *output) error { return &commandError{err, out.String()} }

// Error implements error.
func (e *commandError) Error() string {
	if e.output == "" {
		return e.err.Error() + "; it produced no output"
	}
	return e.err.Error() + "; last lines of its output:\n" + e.output
}

// Unwrap returns the cause.
func (e *commandError) Unwrap() error { return e.err }

// memfd returns an in-memory file that the shell, running as any user, reads as /dev/fd/3. Unlike a file on disk or an
// argument, it does not expose the text to other users.
func memfd(text string) (*os.File, error) {
	fd, err := unix.MemfdCreate("step", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("memfd_create: %w", err)
	}
	f := os.NewFile(uintptr(fd), "step")
	if _, err = f.WriteString(text); err == nil {
		_, err = f.Seek(0, 0)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// An account is the user that a command runs as.
type account struct {
	name, home string
	credential *syscall.Credential // nil for the user of this process
}

func credentials(name string) (account, error) {
	var u *user.User
	var err error
	switch _, numeric := strconv.Atoi(name); {
	case name == "":
		u, err = user.Current()
	case numeric == nil:
		u, err = nss.LookupID(name)
	default:
		u, err = nss.Lookup(name)
	}
	if err != nil {
		return account{}, err
	}
	a := account{name: u.Username, home: u.HomeDir}
	if name == "" {
		return a, nil
	}
	uid, gid, err := numbers(u.Uid, u.Gid)
	if err != nil {
		return account{}, err
	}
	if int(uid) == os.Getuid() { // needs no privilege
		return a, nil
	}
	a.credential = &syscall.Credential{Uid: uid, Gid: gid}
	groups, err := u.GroupIds()
	if err != nil {
		return account{}, fmt.Errorf("groups of user %s: %w", name, err)
	}
	for _, g := range groups {
		_, n, err := numbers("0", g)
		if err != nil {
			return account{}, err
		}
		a.credential.Groups = append(a.credential.Groups, n)
	}
	return a, nil
}

func numbers(uid, gid string) (u, g uint32, err error) {
	nu, err := strconv.ParseUint(uid, 10, 32)
	if err != nil {
		return 0, 0, err
	}
	ng, err := strconv.ParseUint(gid, 10, 32)
	return uint32(nu), uint32(ng), err
}

func environment(node string, s *Step, who account) []string {
	env := map[string]string{
		"PATH": searchPath, "LANG": "C.UTF-8", "HOME": who.home, "USER": who.name,
		"HOLDFAST_NODE": node, "HOLDFAST_STEP": s.Name,
	}
	for name, v := range s.Shell.Env {
		env[name] = v.text
	}
	var list []string
	for _, name := range slices.Sorted(maps.Keys(env)) {
		list = append(list, name+"="+env[name])
	}
	return list
}
