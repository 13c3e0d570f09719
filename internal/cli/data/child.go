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

// killAfter is the grace period between SIGTERM and SIGKILL. It is shorter than the time before another client can
// acquire a lost lock.
const killAfter = 5 * time.Second

// forwardedSignals lists the signals that are forwarded to the child process.
var forwardedSignals = []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2}

// catchSignals delivers the forwarded signals to the channel until release is called. It also ignores Ctrl-Z, because a
// suspended process would stop renewing the session on which the child relies.
func catchSignals() (signals chan os.Signal, release func()) {
	signals = make(chan os.Signal, 8) // further signals in a burst are dropped
	signal.Notify(signals, forwardedSignals...)
	signal.Ignore(syscall.SIGTSTP)
	return signals, func() {
		signal.Stop(signals)
		signal.Reset(syscall.SIGTSTP)
	}
}

// child is a running command that the user specified.
type child struct {
	cmd    *exec.Cmd
	group  bool // it leads its own process group, to which signals are sent
	exited chan struct{}
}

// commandLine returns the executable's path and its arguments. If shell is set, a single word is run by /bin/sh.
func commandLine(words []string, shell bool) (path string, args []string, err error) {
	if shell && len(words) == 1 {
		words = []string{"/bin/sh", "-c", words[0]}
	}
	path, err = exec.LookPath(words[0])
	return path, words, err
}

// startChild starts a command with the variables added to its environment. The child receives SIGTERM if this process
// dies.
func startChild(env *command.Env, words []string, shell bool, in io.Reader, variables ...string) (*child, error) {
	path, args, err := commandLine(words, shell)
	if err != nil {
		return nil, err
	}
	c := &child{exited: make(chan struct{})}
	// A command that reads from the terminal must stay in the terminal's foreground process group.
	c.group = in == nil || in != env.Stdin || !env.Interactive()
	c.cmd = &exec.Cmd{Path: path, Args: args, Env: append(os.Environ(), variables...), Stdin: in, Stdout: env.RawStdout(), Stderr: env.Stderr,
		SysProcAttr: &syscall.SysProcAttr{Setpgid: c.group, Pdeathsig: syscall.SIGTERM}}
	started := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // Pdeathsig fires when the thread that started the process exits
		defer runtime.UnlockOSThread()
		err := c.cmd.Start()
		started <- err
		if err == nil {
			_ = c.cmd.Wait() // the result is in ProcessState
			close(c.exited)
		}
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start %s: %w", args[0], err)
	}
	return c, nil
}

// signal sends a signal to the child, or to its process group if it has its own.
func (c *child) signal(s os.Signal) {
	sig, ok := s.(syscall.Signal)
	if !ok {
		return
	}
	pid := c.cmd.Process.Pid
	if c.group {
		pid = -pid
	} else if sig == syscall.SIGINT || sig == syscall.SIGQUIT {
		return // the terminal already sent it to both processes
	}
	_ = syscall.Kill(pid, sig) // it may have just exited
}

// terminate sends SIGTERM, then SIGKILL after killAfter, and waits for the child to exit.
func (c *child) terminate() {
	c.signal(syscall.SIGTERM)
	select {
	case <-c.exited:
	case <-time.After(killAfter):
		c.signal(syscall.SIGKILL)
		<-c.exited
	}
}

// code returns the status of the exited child, by the shell's convention.
func (c *child) code() command.ExitCode {
	if s, ok := c.cmd.ProcessState.Sys().(syscall.WaitStatus); ok && s.Signaled() {
		return signalled(s.Signal())
	}
	return command.ExitCode(c.cmd.ProcessState.ExitCode())
}

// signalled returns the shell's exit status for a process killed by s: 128 plus the signal number.
func signalled(s os.Signal) command.ExitCode {
	sig, _ := s.(syscall.Signal)
	return command.ExitCode(128 + int(sig))
}
