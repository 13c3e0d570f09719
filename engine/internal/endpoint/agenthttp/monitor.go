// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agenthttp

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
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

// Monitor sends the log until the client disconnects or loses its permission.
func (e *Endpoints) Monitor(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	level := hclog.LevelFromString(cmp.Or(p.LogLevel, "info"))
	if level == hclog.NoLevel {
		return request.BadRequest("Unknown log level: %s", p.LogLevel)
	}
	log, ok := e.node.Log.(hclog.InterceptLogger)
	if !ok {
		return request.Error(http.StatusNotImplemented, "this node does not support log streaming")
	}
	select {
	case e.monitors <- struct{}{}:
		defer func() { <-e.monitors }()
	default:
		return request.Limited("monitors", "too many clients are streaming this node's log", "stop one of them, or read the log files")
	}
	b := &backlog{lines: make(chan []byte, monitorLines)}
	sink := hclog.NewSinkAdapter(&hclog.LoggerOptions{Level: level, JSONFormat: p.LogJSON, Output: b})
	log.RegisterSink(sink)
	defer log.DeregisterSink(sink)

	node := e.node.Name()
	authorize := func(ctx context.Context) error { return e.guard.Check(ctx, aclrules.Agent, node, aclrules.Read) }
	ctx, stop := e.guard.WhileAuthorized(r, authorize)
	defer stop()

	header := w.Header()
	header["Content-Type"], header["X-Content-Type-Options"] = request.TextType, request.Nosniff
	conn := http.NewResponseController(w)
	missed := hclog.New(&hclog.LoggerOptions{JSONFormat: p.LogJSON, Output: w})
	w.WriteHeader(http.StatusOK)
	_ = conn.Flush() // here and below, fails only if the client disconnected
	for {
		select {
		case line := <-b.lines:
			if !e.node.Relays && authorize(ctx) != nil { // a client node would have to wait for the servers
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
		case <-e.node.Stopping:
			return nil
		}
	}
}

// metricsInterval is the period that one summary of the metrics covers.
const metricsInterval = 10 * time.Second

// MetricsStream sends one line of metrics per interval, until the client disconnects or loses its permission.
func (e *Endpoints) MetricsStream(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	switch {
	case p.Format != "":
		return request.BadRequest("the stream of metrics is always JSON: omit ?format, or request /v1/agent/metrics")
	case e.cfg.Metrics == nil:
		return request.Error(http.StatusNotImplemented, "this node does not provide metrics")
	}
	node := e.node.Name()
	ctx, stop := e.guard.WhileAuthorized(r, func(ctx context.Context) error { return e.guard.Check(ctx, aclrules.Agent, node, aclrules.Read) })
	defer stop()
	tick := time.NewTicker(metricsInterval)
	defer tick.Stop()
	for conn := http.NewResponseController(w); ; {
		_ = conn.SetWriteDeadline(time.Now().Add(monitorWrite)) // fails only for a test's ResponseWriter
		e.cfg.Metrics.ServeHTTP(w, r)
		_, _ = w.Write([]byte("\n")) // here and below, a failure cancels the request's context
		_ = conn.Flush()
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		case <-e.node.Stopping:
			return nil
		}
	}
}
