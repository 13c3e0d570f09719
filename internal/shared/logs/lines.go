// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"bytes"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
)

// A route is a combination of format and channel that sinks can share. Each line is formatted once per route.
type route struct {
	format    Format
	auditOnly bool
}

// lines is the writer that hclog uses for one route. hclog holds its lock during a write, so a write must not block.
type lines struct {
	l     *Logs
	route route
}

var _ hclog.LevelWriter = (*lines)(nil)

// LevelWrite implements hclog.LevelWriter.
func (w *lines) LevelWrite(level hclog.Level, p []byte) (int, error) {
	w.l.mu.RLock()
	defer w.l.mu.RUnlock()
	var r record
	for _, s := range w.l.mu.by[w.route] {
		if !s.takes(level) {
			continue
		}
		if r.line == nil { // hclog reuses its buffer
			r = record{level: level, at: time.Now(), line: bytes.Clone(p)}
		}
		s.offer(r)
	}
	return len(p), nil
}

// Write implements io.Writer.
func (w *lines) Write(p []byte) (int, error) { return w.LevelWrite(hclog.Info, p) }

// adapter makes hclog format a line for another route, if that route has sinks. The logger's level applies, except to
// audit sinks.
type adapter struct {
	l     *Logs
	route route
	to    hclog.SinkAdapter
}

// Accept implements hclog.SinkAdapter.
func (a *adapter) Accept(name string, level hclog.Level, msg string, args ...any) {
	if a.route.auditOnly && !strings.HasSuffix(name, "."+auditChannel) || !a.route.auditOnly && level < a.l.log.GetLevel() {
		return
	}
	a.l.mu.RLock()
	wanted := len(a.l.mu.by[a.route]) > 0
	a.l.mu.RUnlock()
	if wanted {
		a.to.Accept(name, level, msg, args...)
	}
}

// stderr writes raw output, rather than log lines, to standard error.
type stderr struct{ l *Logs }

// Write implements io.Writer.
func (w stderr) Write(p []byte) (int, error) {
	w.l.mu.RLock()
	defer w.l.mu.RUnlock()
	w.l.mu.stderr.offer(record{level: hclog.Info, at: time.Now(), line: bytes.Clone(p)})
	return len(p), nil
}
