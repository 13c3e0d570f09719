// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"time"
)

// Command is a command to run on the machine.
type Command struct {
	// What names the command in messages, for example "the kernel's version". It defaults to the executable's name.
	What string
	// Args is the executable and its arguments, which are passed verbatim. Every user of the machine can list them, so
	// they must not contain secrets.
	Args []string
	// Script is run by /bin/sh if Args is empty. It must not contain secrets either.
	Script string
	// Env holds environment variables. It must not contain secrets either.
	Env map[string]string
	// SecretEnv holds environment variables that are sent on standard input. Each value must be a single line.
	SecretEnv map[string]string
	// Stdin must not block, so use a file or bytes. It is not read after Run returns.
	Stdin io.Reader
	// Root runs the command as root, through sudo if necessary.
	Root bool
	// Idempotent allows the command to be retried after a lost connection. Stdin, if set, must then be an io.Seeker.
	Idempotent bool
	// Timeout is also enforced on the machine, even if the connection is lost. Zero means no timeout, in which case a
	// root command may keep running after its context is cancelled.
	Timeout time.Duration
	// Line, if not nil, receives each line of standard output as it arrives, with secrets redacted. It must not block.
	Line func(string)
	// OutputLimit is how many bytes are kept from the end of each output stream. The default is 64 KiB.
	OutputLimit int
}

// Result holds a command's output. Secrets are not redacted.
type Result struct {
	Stdout, Stderr []byte
	// Cut is set if the start of either stream was dropped.
	Cut bool
}

const (
	defaultOutput = 64 << 10
	// errorTail is how many bytes of output an error includes.
	errorTail = 2 << 10
)

func (c Command) name() string {
	switch {
	case c.What != "":
		return c.What
	case len(c.Args) > 0:
		return path.Base(c.Args[0])
	}
	return "a script"
}

// Run runs a command to completion. It fails with *ExitError, ErrTimeout, ErrNoSudo, ErrSudoRefused, ErrRefused,
// ErrConnectionLost or an error of Connect. The result contains the output even after an error.
func (h *Host) Run(ctx context.Context, cmd Command) (Result, error) {
	ctx, cancel := h.bound(ctx)
	defer cancel()
	times := 0
	seeker, seekable := cmd.Stdin.(io.Seeker)
	if cmd.Idempotent && (cmd.Stdin == nil || seekable) {
		times = h.cfg.Repeats
	}
	if cmd.Timeout > 0 {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, cmd.Timeout)
		defer stop()
	}
	first := true
	return repeat(ctx, h, times, func(c *connection) (Result, error) {
		if !first && seeker != nil {
			if _, err := seeker.Seek(0, io.SeekStart); err != nil {
				return Result{}, err
			}
		}
		first = false
		sudo := false
		if cmd.Root {
			var err error
			if sudo, err = h.needsSudo(ctx, c); err != nil {
				return Result{}, err
			}
		}
		return h.run(ctx, c, cmd, sudo)
	})
}

// run runs cmd over c. ctx must be one that Close cancels.
func (h *Host) run(ctx context.Context, c *connection, cmd Command, sudo bool) (Result, error) {
	if h.cfg.Forced {
		return Result{}, fmt.Errorf("%s: %w", cmd.name(), ErrReadOnly)
	}
	line, head, err := cmd.commandLine(sudo)
	if err != nil {
		return Result{}, err
	}
	select {
	case h.sessions <- struct{}{}:
	case <-ctx.Done():
		return Result{}, fmt.Errorf("%s: %w", cmd.name(), ended(ctx))
	}
	r := &running{cmd: cmd, conn: c, redact: h.redact.with(slices.Collect(maps.Values(cmd.SecretEnv)))}
	result, err := r.do(ctx, line, head, func() { <-h.sessions })
	if errors.Is(err, errKilled) {
		return result, fmt.Errorf("%s: %w", cmd.name(), ended(ctx))
	}
	if exit, ok := errors.AsType[*ExitError](err); ok && cmd.Timeout > 0 && (exit.Code == 124 || exit.Code == 137) {
		return result, fmt.Errorf("%s: %w", cmd.name(), ErrTimeout)
	}
	return result, err
}
