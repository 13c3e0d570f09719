// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Connection errors.
var (
	// ErrConfig is returned by New for a configuration that can never work.
	ErrConfig = errors.New("the connection configuration is incomplete or invalid")
	// ErrUnreachable is returned if no SSH server responds within Config.BootTimeout.
	ErrUnreachable = problem.NoAnswer("no SSH server responds")
	// ErrProxy is returned, with ErrUnreachable or ErrConnectionLost, if the proxy command does not start, exits or hangs.
	ErrProxy = errors.New("the proxy command failed")
	// ErrHostKey is returned, in a *HostKeyError, if the machine presents a key other than the pinned one.
	ErrHostKey = errors.New("the host key is not the expected one")
	// ErrHostKeyUnknown is returned, in a *HostKeyError, if no key is pinned for the machine.
	ErrHostKeyUnknown = errors.New("the host key is not known")
	// ErrKnownHosts is returned if a known_hosts file cannot be read or written.
	ErrKnownHosts = errors.New("the known_hosts file cannot be used")
	// ErrAuth is returned if the server rejects the user or the keys.
	ErrAuth = errors.New("the server accepts neither this user nor one of these keys")
	// ErrNoKey is returned if no private key is available.
	ErrNoKey = errors.New("there is no private key to log in with")
	// ErrExcepted is returned if Key.Except lists every available key.
	ErrExcepted = errors.New("the only private keys are those that lose their access")
	// ErrPassphrase is returned if the passphrase of a private key is missing or wrong.
	ErrPassphrase = errors.New("the private key is protected by a passphrase")
	// ErrConnectionLost is returned if the connection breaks before a response arrives.
	ErrConnectionLost = problem.NoAnswer("the connection to the machine was lost")
	// ErrSilent is the cause of a connection that was closed because keepalives timed out.
	ErrSilent = errors.New("the machine no longer responds")
	// ErrClosed is returned by every call after Close.
	ErrClosed = errors.New("the connection was closed by its owner")
)

// Errors of operations on the machine.
var (
	// ErrReadOnly is returned instead of running a command if Config.Forced is set.
	ErrReadOnly = errors.New("read-only credentials cannot run commands on the machine")
	// ErrNoSudo is returned if root is required, the user is not root, and sudo is not installed.
	ErrNoSudo = errors.New("the user is not root, and the machine has no sudo")
	// ErrSudoRefused is returned if sudo requires a password or rejects the user.
	ErrSudoRefused = errors.New("sudo requires a password, or rejects the user")
	// ErrTimeout is returned if a command exceeds its timeout.
	ErrTimeout = errors.New("it timed out")
	// ErrRefused is returned if the server refuses a channel, because of too many sessions or disabled forwarding.
	ErrRefused = errors.New("the SSH server refuses to open a channel")
	// ErrDiskFull is returned if the file system has too little free space for an upload.
	ErrDiskFull = errors.New("not enough free space on the machine")
	// ErrArchitecture is returned if a binary is built for another architecture.
	ErrArchitecture = errors.New("the binary is for another architecture")
	// ErrIncomplete is returned if an upload was truncated. The next upload resumes it.
	ErrIncomplete = errors.New("the uploaded file is incomplete")
	// ErrCorrupt is returned if the received file's hash differs from the original's.
	ErrCorrupt = errors.New("the uploaded file differs from the original")
	// ErrNoPrevious is returned by Rollback if no previous file was kept.
	ErrNoPrevious = errors.New("no previous version was kept")
	// ErrNoSocket is returned if nothing listens on a Unix socket.
	ErrNoSocket = errors.New("nothing listens on the socket")
	// ErrSocketDenied is returned if the user may not open a Unix socket and no Bridge is configured.
	ErrSocketDenied = errors.New("the user may not open the socket")
	// ErrAnswer is returned if a machine's response cannot be parsed.
	ErrAnswer = errors.New("the machine's response is invalid")
)

// Errors of Facts.Check.
var (
	ErrSystem  = errors.New("the operating system is not supported")
	ErrKernel  = errors.New("the kernel is too old")
	ErrSystemd = errors.New("systemd is missing or too old")
	ErrClock   = errors.New("the clock skew is too large")
)

// HostKeyError reports a rejected host key. It wraps ErrHostKey, or ErrHostKeyUnknown if Want is empty.
type HostKeyError struct {
	Address string
	// Got and Want are of the form "ssh-ed25519 SHA256:…".
	Got  string
	Want []string
	// Source is where Want comes from: a file and line, or "the configuration".
	Source string
	// Unread lists the unparsable known_hosts lines as FILE:LINE. It is set only if Want is empty.
	Unread []string
}

// Error names both keys.
func (e *HostKeyError) Error() string {
	if len(e.Want) == 0 {
		s := fmt.Sprintf("%s: %s shows %s", ErrHostKeyUnknown, e.Address, e.Got)
		if len(e.Unread) > 0 {
			s += "; " + strings.Join(e.Unread, ", ") + " cannot be read, and is ignored"
		}
		return s
	}
	return fmt.Sprintf("%s: %s shows %s, expected %s (%s)", ErrHostKey, e.Address, e.Got, strings.Join(e.Want, " or "), e.Source)
}

// Unwrap returns ErrHostKey or ErrHostKeyUnknown.
func (e *HostKeyError) Unwrap() error {
	if len(e.Want) == 0 {
		return ErrHostKeyUnknown
	}
	return ErrHostKey
}

// ExitError reports a command that exited with a non-zero status.
type ExitError struct {
	// What names the command in messages.
	What string
	// Code is the exit status. After a signal it is -1 or at least 128.
	Code int
	// Signal is the name of the terminating signal, without the SIG prefix.
	Signal string
	// Tail is the end of standard error, or of standard output if that is empty, with secrets redacted.
	Tail string
}

// Error gives the status and the tail.
func (e *ExitError) Error() string {
	s := fmt.Sprintf("%s exited with status %d", e.What, e.Code)
	if e.Signal != "" {
		s = fmt.Sprintf("%s was terminated by signal %s", e.What, e.Signal)
	}
	if tail := strings.TrimSpace(e.Tail); tail != "" {
		s += ": " + tail
	}
	return s
}

// broken reports whether err is a transport failure rather than a refusal by the peer. An ExitMissingError counts as
// one: sshd reports the signal of a killed command, so a channel that closes without a status was cut off.
func broken(err error) bool {
	_, missing := errors.AsType[*ssh.ExitMissingError](err)
	_, network := errors.AsType[net.Error](err)
	return missing || network || errors.Is(err, io.EOF) ||
		errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, io.ErrClosedPipe)
}

// ended returns the cause of a done context. An exceeded deadline is wrapped in ErrTimeout.
func ended(ctx context.Context) error {
	if cause := context.Cause(ctx); !errors.Is(cause, context.DeadlineExceeded) {
		return cause
	}
	return fmt.Errorf("%w: %w", ErrTimeout, context.DeadlineExceeded)
}
