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
	// maxMonitors limits the number of clients that stream the log concurrently.
	maxMonitors = 4
	// monitorLines and monitorBytes limit the backlog of a slow client. Further lines are dropped.
	monitorLines = 512
	monitorBytes = 1 << 20
	// monitorWrite is the timeout of one write to the client.
	monitorWrite = 30 * time.Second
)

// backlog holds the log lines that have not been sent to a client yet.
type backlog struct {
	lines chan []byte // to the client; depth monitorLines; never closed
	size  atomic.Int64
	lost  atomic.Int64 // lines dropped since the last one was sent
}

// Write queues one line, or drops it if the backlog is full. It never blocks, because that would block the code that
// logs.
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
	_ = conn.Flush() // here and below, fails only if the client disconnected
	for {
		select {
		case line := <-b.lines:
			if h.relay == nil && authorize(ctx) != nil { // a client node would have to wait for the servers
				return nil
			}
			b.size.Add(-int64(len(line)))
			_ = conn.SetWriteDeadline(time.Now().Add(monitorWrite)) // fails only for a test's ResponseWriter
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

// agentReload reloads the configuration, like SIGHUP, and reports the result.
func (h *handler) agentReload(_ http.ResponseWriter, r *http.Request, _ *params) error {
	if h.reload == nil {
		return &statusError{http.StatusNotImplemented, "this node has no configuration to reload"}
	}
	return h.reload(r.Context())
}
