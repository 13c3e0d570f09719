// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// Env is the environment in which a command runs.
type Env struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Getenv         func(string) string
	Version        string
	Profile        profile.Profile

	// FlushLogs may be set by a command that logs asynchronously. It is called after the error is printed.
	FlushLogs func()

	commands Set
	location *Location // of the running command, or nil
}

// Progress returns a function that writes a timestamped line to standard error. The function is safe for concurrent
// use.
func (env *Env) Progress() func(format string, args ...any) {
	var mu sync.Mutex // keeps lines from interleaving
	return func(format string, args ...any) {
		mu.Lock()
		defer mu.Unlock()
		fmt.Fprintf(env.Stderr, "%s %s\n", time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
	}
}

// Interactive reports whether standard input is a terminal.
func (env *Env) Interactive() bool {
	f, ok := env.Stdin.(*os.File)
	return ok && isTerminal(f)
}

// DiscardInput drops what was typed at the terminal and not yet read.
func (env *Env) DiscardInput() {
	if f, ok := env.Stdin.(*os.File); ok {
		_ = flushInput(f) // fails if it is not a terminal
	}
}

// Interruptible returns a reader that fails once ctx is cancelled.
func Interruptible(ctx context.Context, r io.ReadSeeker) io.ReadSeeker { return &contextReader{ctx, r} }

type contextReader struct {
	ctx context.Context
	io.ReadSeeker
}

func (r *contextReader) Read(b []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.ReadSeeker.Read(b)
}

// stdinName stands for standard input in messages.
const stdinName = "standard input"

// ReadText reads a text file of at most limit bytes. The name "-" means standard input.
func (env *Env) ReadText(file string, limit int64) ([]byte, error) {
	if file == "-" {
		return textfile.ReadFrom(env.Stdin, stdinName, limit)
	}
	return textfile.Read(file, limit)
}

// Document is a user-written JSON file. It keeps the positions of its fields for error messages.
type Document struct {
	Name string
	tree textfile.Value
}

// ReadDocument decodes a JSON file into v. The name "-" means standard input. Invalid content is reported as an
// problem.Cause, whose summary and remedy are the parameters what and next.
func ReadDocument(env *Env, file string, v any, what, next string) (d Document, err error) {
	if d.Name = file; file == "-" {
		d.Name = stdinName
	}
	text, err := env.ReadText(file, agentapi.MaxBody)
	if _, unreadable := errors.AsType[*os.PathError](err); unreadable {
		return d, err
	}
	if err == nil {
		d.tree, err = textfile.Decode(text, v)
	}
	if err == nil {
		return d, nil
	}
	refused := &problem.Cause{What: what, Why: textfile.In(d.Name, err).Error(), Next: next}
	if e, ok := errors.AsType[*textfile.Error](err); ok {
		refused.Field = e.Field
	}
	return d, refused
}

// Locate adds the file name, line and column to an error about one of the document's fields. Other errors are returned
// unchanged.
func (d Document) Locate(err error) error {
	e, ok := errors.AsType[*problem.Cause](err)
	if !ok || e.Field == "" {
		return err
	}
	at, _ := d.tree.Find(e.Field)
	placed := *e
	placed.Why = (&textfile.Error{File: d.Name, Line: at.Line, Column: at.Column, What: e.Why}).Error()
	return &placed
}
