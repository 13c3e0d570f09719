// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"bytes"
	"io"
	"strings"
	"sync"
)

// longestLine is the maximum length of a line passed to Command.Line. Longer lines are dropped, because splitting them
// could expose the halves of a secret.
const longestLine = 4 << 10

// lines is a writer that passes each line, with secrets redacted, to a callback until it is shut.
type lines struct {
	io.Writer // receives all output unchanged

	redact *redactor
	mu     struct {
		sync.Mutex
		tell func(string) // nil after shut
		rest []byte       // incomplete last line
		long bool         // the current line is too long and is being dropped
	}
}

// Write implements io.Writer. It fails only if the underlying writer does.
func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.tell != nil {
		l.mu.rest = append(l.mu.rest, p...)
		for {
			line, rest, ended := bytes.Cut(l.mu.rest, []byte("\n"))
			if len(line) > longestLine {
				l.mu.long, line = true, nil
			}
			if !ended {
				l.mu.rest = line
				break
			}
			text := strings.TrimSpace(strings.ToValidUTF8(l.redact.cleanTail(string(line), false), "?"))
			if !l.mu.long && text != "" {
				l.mu.tell(text)
			}
			l.mu.rest, l.mu.long = rest, false
		}
	}
	return l.Writer.Write(p)
}

// shut disables the callback, which must not be called after Run has returned.
func (l *lines) shut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.tell = nil
}

// tail is a writer that keeps the last limit bytes.
type tail struct {
	limit int
	mu    struct {
		sync.Mutex
		buf []byte
		cut bool // earlier bytes were dropped
	}
}

// Write implements io.Writer. It never fails, so excessive output does not terminate a command.
func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.buf = append(t.mu.buf, p...)
	if len(t.mu.buf) > 2*t.limit {
		t.trimLocked()
	}
	return len(p), nil
}

func (t *tail) trimLocked() {
	if over := len(t.mu.buf) - t.limit; over > 0 {
		t.mu.buf = append(t.mu.buf[:0:0], t.mu.buf[over:]...)
		t.mu.cut = true
	}
}

// bytes returns at most the last limit bytes, and whether earlier ones were dropped.
func (t *tail) bytes() (end []byte, cut bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.trimLocked()
	return append([]byte(nil), t.mu.buf...), t.mu.cut
}
