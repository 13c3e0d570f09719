// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

// output is standard output. It remembers the first error, so that no command ends well whose answer
// is lost: half of a backup looks like a whole one.
type output struct {
	io.Writer

	err error
}

func (o *output) Write(b []byte) (int, error) {
	if o.err != nil {
		return 0, o.err // what follows a gap is worth nothing
	}
	n, err := o.Writer.Write(b)
	o.err = err
	return n, err
}

// complete is the exit code of a command that ended with code, once its output counts.
func (o *output) complete(stderr io.Writer, code int) int {
	if o.err == nil || code != ExitOK {
		return code
	}
	fmt.Fprintf(stderr, "Error: cannot write all output: %v\nThe output is incomplete: discard it, and run the command again.\n", o.err)
	return ExitFailed
}

// TerminalWidth returns the width of the terminal behind a writer, or 0.
func TerminalWidth(w io.Writer) int {
	width, _ := terminal(w)
	return width
}

// Pair returns a key and its value as standard output should get them: escaped for a terminal, and unchanged for a program.
func (env *Env) Pair(key, value string) (shownKey, shownValue string) {
	if _, ok := terminal(env.Stdout); !ok {
		return key, value
	}
	return printable.Line(key), printable.Text(value)
}

func terminal(w io.Writer) (width int, ok bool) {
	if o, ok := w.(*output); ok {
		w = o.Writer
	}
	f, ok := w.(*os.File)
	if !ok {
		return 0, false
	}
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0, false
	}
	return int(size.Col), true
}

// RawStdout returns standard output without error tracking. A child process needs the file itself: with a
// pipe in between, waiting for the child also waits for every process that inherited the pipe.
func (env *Env) RawStdout() io.Writer {
	if o, ok := env.Stdout.(*output); ok {
		return o.Writer
	}
	return env.Stdout
}
