// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package child runs the command that a user passes to holdfast lock or holdfast watch, and forwards signals to it.
package child

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/subprocess"
)

// KillAfter is the grace period between SIGTERM and SIGKILL. It is shorter than the time before another client can
// acquire a lost lock.
const KillAfter = 5 * time.Second

// A Process is a running command that the user specified.
type Process struct {
	cmd    *exec.Cmd
	group  group
	exited chan struct{}
}

// ShellWords joins the words of a command if the profile runs all commands in a shell.
func ShellWords(env *command.Env, words []string, shell bool) []string {
	if shell && len(words) > 1 && env.Profile.Has(profile.AlwaysInShell) {
		return []string{strings.Join(words, " ")}
	}
	return words
}

// CommandLine returns the executable's path and its arguments. If shell is set, a single word is run by the system's shell.
func CommandLine(words []string, shell bool) (path string, args []string, err error) {
	if shell && len(words) == 1 {
		words = subprocess.Shell(words[0])
	}
	path, err = exec.LookPath(words[0])
	return path, words, err
}

// Start starts a command with the variables added to its environment. If this process dies, the child receives SIGTERM
// on Linux, and is killed on Windows.
func Start(env *command.Env, words []string, shell bool, in io.Reader, variables ...string) (*Process, error) {
	path, args, err := CommandLine(words, shell)
	if err != nil {
		return nil, err
	}
	c := &Process{exited: make(chan struct{})}
	usesTerminal := in != nil && in == env.Stdin && env.Interactive()
	c.cmd = &exec.Cmd{Path: path, Args: args, Env: append(os.Environ(), variables...), Stdin: in, Stdout: env.RawStdout(), Stderr: env.Stderr}
	started := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // Pdeathsig fires when the thread that started the process exits
		defer runtime.UnlockOSThread()
		err := c.start(usesTerminal)
		started <- err
		if err == nil {
			_ = c.cmd.Wait() // the result is in ProcessState
			c.group.Close()
			close(c.exited)
		}
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start %s: %w", args[0], err)
	}
	return c, nil
}

// Exited is closed once the child has exited.
func (c *Process) Exited() <-chan struct{} { return c.exited }

// Terminate sends SIGTERM, then SIGKILL after KillAfter, and waits for the child to exit.
func (c *Process) Terminate() {
	c.Signal(syscall.SIGTERM)
	select {
	case <-c.exited:
	case <-time.After(KillAfter):
		c.Signal(syscall.SIGKILL)
		<-c.exited
	}
}

// Code returns the status of the exited child, by the shell's convention.
func (c *Process) Code() command.ExitCode {
	if s, ok := c.cmd.ProcessState.Sys().(syscall.WaitStatus); ok && s.Signaled() {
		return Signalled(s.Signal())
	}
	return command.ExitCode(c.cmd.ProcessState.ExitCode())
}

// Signalled returns the shell's exit status for a process killed by s: 128 plus the signal number.
func Signalled(s os.Signal) command.ExitCode {
	sig, _ := s.(syscall.Signal)
	return command.ExitCode(128 + int(sig))
}
