// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package portlimit

import (
	"errors"
	"net"
	"syscall"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

var exhausted = &budget.Refusal{
	Limit: "open_files", Severity: budget.Exhaustion, Why: "the process has no file descriptor left, so new connections must wait",
	Next: "Raise the limit of open files (ulimit -n, LimitNOFILE of systemd), or have clients share connections",
}

// Watch returns a listener that records when the process runs out of file descriptors. Its server would only retry.
func Watch(ln net.Listener, ledger *budget.Ledger) net.Listener { return &watchedListener{ln, ledger} }

type watchedListener struct {
	net.Listener
	ledger *budget.Ledger
}

// Accept implements net.Listener.
func (l *watchedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		_ = l.ledger.Record(budget.Client{}, exhausted)
	}
	return conn, err
}
