// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// output wraps standard output and records the first write error, so that a command whose output was lost cannot
// succeed. Otherwise a truncated backup would look like a complete one.
type output struct {
	io.Writer

	err error
}

func (o *output) Write(b []byte) (int, error) {
	if o.err != nil {
		return 0, o.err // output after a gap is useless
	}
	n, err := o.Writer.Write(b)
	o.err = err
	return n, err
}

// exitCode returns the final exit code of a command that returned code. It turns success into failure if a write
// failed.
func (o *output) exitCode(stderr io.Writer, code int) int {
	if o.err == nil || code != ExitOK {
		return code
	}
	fmt.Fprintf(stderr, "Error: cannot write all output: %v\nThe output is incomplete: discard it, and run the command again.\n", o.err)
	return ExitFailed
}

// TerminalWidth returns the width of the terminal behind a writer, or that of a Page, or 0.
func TerminalWidth(w io.Writer) int {
	if p, ok := w.(*Page); ok {
		return p.width
	}
	width, _ := terminal(w)
	return width
}

// Pair prepares a key and its value for standard output. They are escaped if it is a terminal, and unchanged otherwise.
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
	return terminalColumns(f)
}

// RawStdout returns standard output without error tracking. A child process needs the file itself: with a
// pipe in between, waiting for the child also waits for every process that inherited the pipe.
func (env *Env) RawStdout() io.Writer {
	if o, ok := env.Stdout.(*output); ok {
		return o.Writer
	}
	return env.Stdout
}

// PrintHealth writes the status of a cluster, and a paragraph for each problem.
func PrintHealth(out io.Writer, v health.Verdict) error {
	_, err := io.WriteString(out, "\n"+FormatHealth(v))
	return err
}

// FormatHealth returns the text of PrintHealth, without the empty line before it.
func FormatHealth(v health.Verdict) string {
	var b strings.Builder
	fmt.Fprintf(&b, "health: %s, failure tolerance %d\n", v.Status, v.FailureTolerance)
	for _, p := range v.Problems() {
		fmt.Fprintf(&b, "\n%s: %s\n", p.Severity, p)
	}
	return printable.Text(b.String())
}
