// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package child

import (
	"os"
	"os/signal"
	"syscall"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/subprocess"
)

// CatchSignals delivers Ctrl-C, and the closing of the console as SIGTERM, to the channel until release is called.
func CatchSignals() (signals chan os.Signal, release func()) {
	signals = make(chan os.Signal, 8) // further signals in a burst are dropped
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	return signals, func() { signal.Stop(signals) }
}

type group = *subprocess.Group

func (c *Process) start(bool) (err error) {
	c.group, err = subprocess.Start(c.cmd)
	return err
}

// Signal kills the child and its descendants, because Windows cannot ask a process to exit. The exception is Ctrl-C, which the
// console has already sent to all of them.
func (c *Process) Signal(s os.Signal) {
	if s != syscall.SIGINT {
		_ = c.group.Kill() // it may have just exited
	}
}
