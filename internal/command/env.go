// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// Env is the environment in which a command runs.
type Env struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Getenv         func(string) string
	Version        string
	// Name is the name under which the binary was invoked. If it is "consul", Consul's environment variables apply.
	Name string

	// FlushLogs may be set by a command that logs asynchronously. It is called after the error is printed.
	FlushLogs func()

	commands Set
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

// Confirm prompts the user and returns an error unless the reply equals answer. It also fails if standard input is not
// a terminal.
func (env *Env) Confirm(question, answer string) error {
	if !env.Interactive() {
		return &agentapi.Error{What: "nothing was changed", Why: "cannot prompt for confirmation: standard input is not a terminal", Next: "Review the plan, and use -auto-approve."}
	}
	fmt.Fprintf(env.Stderr, "\n%s Only %q is accepted to confirm: ", question, answer)
	line, err := bufio.NewReader(env.Stdin).ReadString('\n')
	if strings.TrimSpace(line) != answer {
		return &agentapi.Error{What: "nothing was changed", Why: "the confirmation did not match", Next: "Run the command again to retry.", Err: err}
	}
	return nil
}

// Interactive reports whether standard input is a terminal.
func (env *Env) Interactive() bool {
	f, ok := env.Stdin.(*os.File)
	if !ok {
		return false
	}
	_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	return err == nil
}

// DiscardInput drops what was typed at the terminal and not yet read.
func (env *Env) DiscardInput() {
	if f, ok := env.Stdin.(*os.File); ok {
		_ = unix.IoctlSetInt(int(f.Fd()), unix.TCFLSH, unix.TCIFLUSH) // fails if it is not a terminal
	}
}

// Interruptible returns a reader that fails once ctx is cancelled.
func Interruptible(ctx context.Context, r io.ReadSeeker) io.ReadSeeker { return &contextReader{ctx, r} }

type contextReader struct {
	ctx context.Context //nolint:containedctx // the reader does not outlive the command's context
	io.ReadSeeker
}

func (r *contextReader) Read(b []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.ReadSeeker.Read(b)
}
