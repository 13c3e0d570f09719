// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package data

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

// killAfter is how long a command that is to end has for it. It is below the time for which nobody else gets its lock.
const killAfter = 5 * time.Second

// passedOn are the signals that a command gets in our place.
var passedOn = []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2}

// catchSignals has signals sent to the channel until release is called. Ctrl-Z does nothing meanwhile: nobody would renew
// what the command relies on.
func catchSignals() (signals chan os.Signal, release func()) {
	signals = make(chan os.Signal, 8) // more at once are one
	signal.Notify(signals, passedOn...)
	signal.Ignore(syscall.SIGTSTP)
	return signals, func() {
		signal.Stop(signals)
		signal.Reset(syscall.SIGTSTP)
	}
}

// child is a command of a user that runs.
type child struct {
	cmd   *exec.Cmd
	group bool // it leads a process group, which gets the signals
	ended chan struct{}
}

// commandLine is the program and its arguments. One word is a line for the shell.
func commandLine(words []string, shell bool) (path string, args []string, err error) {
	if shell && len(words) == 1 {
		words = []string{"/bin/sh", "-c", words[0]}
	}
	path, err = exec.LookPath(words[0])
	return path, words, err
}

// startChild runs a command line with what variables add to the environment. It ends when this program is killed.
func startChild(env *command.Env, words []string, shell bool, in io.Reader, variables ...string) (*child, error) {
	path, args, err := commandLine(words, shell)
	if err != nil {
		return nil, err
	}
	c := &child{ended: make(chan struct{})}
	// A command that reads from a terminal has to stay in the group that the terminal knows.
	c.group = in == nil || in != env.Stdin || !env.Interactive()
	c.cmd = &exec.Cmd{Path: path, Args: args, Env: append(os.Environ(), variables...), Stdin: in, Stdout: env.RawStdout(), Stderr: env.Stderr,
		SysProcAttr: &syscall.SysProcAttr{Setpgid: c.group, Pdeathsig: syscall.SIGTERM}}
	started := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // Pdeathsig watches the thread that starts a process
		defer runtime.UnlockOSThread()
		err := c.cmd.Start()
		started <- err
		if err == nil {
			_ = c.cmd.Wait() // ProcessState tells
			close(c.ended)
		}
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start %s: %w", args[0], err)
	}
	return c, nil
}

// signal sends a signal to the command, and to what it started where that is known.
func (c *child) signal(s os.Signal) {
	sig, ok := s.(syscall.Signal)
	if !ok {
		return
	}
	pid := c.cmd.Process.Pid
	if c.group {
		pid = -pid
	} else if sig == syscall.SIGINT || sig == syscall.SIGQUIT {
		return // the terminal sends them to both
	}
	_ = syscall.Kill(pid, sig) // it may just have ended
}

// end ends the command, by force where it does not want to.
func (c *child) end() {
	c.signal(syscall.SIGTERM)
	select {
	case <-c.ended:
	case <-time.After(killAfter):
		c.signal(syscall.SIGKILL)
		<-c.ended
	}
}

// code is the exit status of the command that ended, as shells have it.
func (c *child) code() command.ExitCode {
	if s, ok := c.cmd.ProcessState.Sys().(syscall.WaitStatus); ok && s.Signaled() {
		return signalled(s.Signal())
	}
	return command.ExitCode(c.cmd.ProcessState.ExitCode())
}

// signalled is the exit status of what a signal ended.
func signalled(s os.Signal) command.ExitCode {
	sig, _ := s.(syscall.Signal)
	return command.ExitCode(128 + int(sig))
}
