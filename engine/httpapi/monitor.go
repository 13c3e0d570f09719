// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
)

const (
	// maxMonitors is how many clients may read the log at once.
	maxMonitors = 4
	// A client that reads slowly is so many lines and bytes behind before it loses some.
	monitorLines = 512
	monitorBytes = 1 << 20
	// monitorWrite is how long a client may take to read what was sent.
	monitorWrite = 30 * time.Second
)

// backlog has the lines of the log that a client has not got yet.
type backlog struct {
	lines chan []byte // to the client; depth monitorLines; never closed
	size  atomic.Int64
	lost  atomic.Int64 // lines since the last one that it got
}

// Write takes one line, and never waits: whoever logs does.
func (b *backlog) Write(line []byte) (int, error) {
	n := int64(len(line))
	if b.size.Add(n) <= monitorBytes {
		select {
		case b.lines <- bytes.Clone(line):
			return len(line), nil
		default:
		}
	}
	b.size.Add(-n)
	b.lost.Add(1)
	return len(line), nil
}

// agentMonitor sends the log until the client disconnects or loses its permission.
func (h *handler) agentMonitor(w http.ResponseWriter, r *http.Request, p *params) error {
	level := hclog.LevelFromString(cmp.Or(p.logLevel, "info"))
	if level == hclog.NoLevel {
		return badRequest("Unknown log level: %s", p.logLevel)
	}
	log, ok := h.log.(hclog.InterceptLogger)
	if !ok {
		return &statusError{http.StatusNotImplemented, "this node does not support log streaming"}
	}
	select {
	case h.monitors <- struct{}{}:
		defer func() { <-h.monitors }()
	default:
		return &statusError{http.StatusTooManyRequests, "too many clients are streaming this node's log: stop one of them, or read the log files"}
	}
	b := &backlog{lines: make(chan []byte, monitorLines)}
	sink := hclog.NewSinkAdapter(&hclog.LoggerOptions{Level: level, JSONFormat: p.logJSON, Output: b})
	log.RegisterSink(sink)
	defer log.DeregisterSink(sink)

	node := h.backend.Stores().Node
	authorize := func(ctx context.Context) error { return h.check(ctx, acl.Agent, node, acl.Read) }
	ctx, stop := h.whileAuthorized(r, authorize)
	defer stop()

	header := w.Header()
	header["Content-Type"], header["X-Content-Type-Options"] = textType, nosniff
	conn := http.NewResponseController(w)
	missed := hclog.New(&hclog.LoggerOptions{JSONFormat: p.logJSON, Output: w})
	w.WriteHeader(http.StatusOK)
	_ = conn.Flush() // a client that left is no news, here and below
	for {
		select {
		case line := <-b.lines:
			if h.relay == nil && authorize(ctx) != nil { // a client node would have to wait for the servers
				return nil
			}
			b.size.Add(-int64(len(line)))
			_ = conn.SetWriteDeadline(time.Now().Add(monitorWrite)) // else not a connection, but a test
			if lost := b.lost.Swap(0); lost > 0 {
				missed.Warn("log lines were dropped: this client reads too slowly", "lines", lost)
			}
			if _, err := w.Write(line); err != nil {
				return nil
			}
			if len(b.lines) == 0 && conn.Flush() != nil {
				return nil
			}
		case <-ctx.Done():
			return nil
		case <-h.stopping:
			return nil
		}
	}
}

// agentReload does what SIGHUP does, and tells how it went.
func (h *handler) agentReload(_ http.ResponseWriter, r *http.Request, _ *params) error {
	if h.reload == nil {
		return &statusError{http.StatusNotImplemented, "this node has no configuration to reload"}
	}
	return h.reload(r.Context())
}
