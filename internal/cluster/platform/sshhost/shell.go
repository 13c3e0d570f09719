// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"context"
	"errors"
	"fmt"
	"io"

	"golang.org/x/crypto/ssh"
)

// Shell is a session of a person, as ssh opens it.
type Shell struct {
	// Line is run by the user's login shell. If it is empty, that shell is interactive.
	Line string
	// A read of Stdin may still be pending after the session.
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// Terminal, if not nil, gives the session a terminal.
	Terminal *Terminal
}

// Terminal describes the user's terminal.
type Terminal struct {
	Type string // the value of TERM
	Size WindowSize
	// Resized receives each later size. It may be nil, and must not be closed.
	Resized <-chan WindowSize
}

// WindowSize is the size of a terminal in characters.
type WindowSize struct{ Columns, Rows int }

// Shell runs a session until it exits, and never repeats it. It returns the errors of Run.
func (h *Host) Shell(ctx context.Context, s Shell) error {
	cmd := Command{What: "the shell"}
	if h.cfg.Forced {
		return fmt.Errorf("%s: %w", cmd.name(), ErrReadOnly)
	}
	ctx, cancel := h.bound(ctx)
	defer cancel()
	_, err := repeat(ctx, h, 0, func(c *connection) (struct{}, error) {
		r := &running{cmd: cmd, conn: c, redact: h.redact}
		session, err := r.open(ctx)
		if err == nil {
			defer func() { _ = session.Close() }() // it has exited, or is abandoned
			err = s.run(ctx, session)
		}
		exit, exited := errors.AsType[*ssh.ExitError](err)
		switch {
		case exited:
			err = &ExitError{What: cmd.name(), Code: exit.ExitStatus(), Signal: exit.Signal()}
		case err != nil:
			err = cmpError(ctxError(ctx, cmd), r.failed(err))
		}
		return struct{}{}, err
	})
	return err
}

func (s Shell) run(ctx context.Context, session *ssh.Session) error {
	session.Stdin, session.Stdout, session.Stderr = s.Stdin, s.Stdout, s.Stderr
	var resized <-chan WindowSize
	if t := s.Terminal; t != nil {
		if err := session.RequestPty(t.Type, t.Size.Rows, t.Size.Columns, nil); err != nil {
			return err
		}
		resized = t.Resized
	}
	start := session.Shell
	if s.Line != "" {
		start = func() error { return session.Start(s.Line) }
	}
	if err := start(); err != nil {
		return err
	}
	over := make(chan error, 1)
	go func() { over <- session.Wait() }() // exits at the latest when the session is closed
	for {
		select {
		case err := <-over:
			return err
		case size := <-resized:
			_ = session.WindowChange(size.Rows, size.Columns) // Wait reports a broken connection
		case <-ctx.Done():
			return errKilled
		}
	}
}
