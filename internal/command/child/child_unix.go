// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build unix

package child

import (
	"os"
	"os/signal"
	"syscall"
)

// forwardedSignals lists the signals that are forwarded to the child process.
var forwardedSignals = []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2}

// CatchSignals delivers the forwarded signals to the channel until release is called. It also ignores Ctrl-Z, because a
// suspended process would stop renewing the session on which the child relies.
func CatchSignals() (signals chan os.Signal, release func()) {
	signals = make(chan os.Signal, 8) // further signals in a burst are dropped
	signal.Notify(signals, forwardedSignals...)
	signal.Ignore(syscall.SIGTSTP)
	return signals, func() {
		signal.Stop(signals)
		signal.Reset(syscall.SIGTSTP)
	}
}

// group is the process group of a child.
type group struct {
	own bool // the child leads it, and signals are sent to all of it
}

func (group) Close() {}

// start leaves a command that reads from the terminal in the terminal's foreground process group.
func (c *Process) start(usesTerminal bool) error {
	c.group.own = !usesTerminal
	c.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: c.group.own}
	terminateWithParent(c.cmd.SysProcAttr)
	return c.cmd.Start()
}

// Signal sends a signal to the child, or to its process group if it has its own.
func (c *Process) Signal(s os.Signal) {
	sig, ok := s.(syscall.Signal)
	if !ok {
		return
	}
	pid := c.cmd.Process.Pid
	if c.group.own {
		pid = -pid
	} else if sig == syscall.SIGINT || sig == syscall.SIGQUIT {
		return // the terminal already sent it to both processes
	}
	_ = syscall.Kill(pid, sig) // it may have just exited
}
