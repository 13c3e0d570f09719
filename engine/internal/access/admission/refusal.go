// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"fmt"
	"net/http"
	"strconv"
)

// A Limit names what a request exceeded. It is a label of the metric http.requests.limited.
type Limit string

// The limits that are answered with status 429.
const (
	MaxConns          Limit = "http_max_conns"
	MaxConnsPerClient Limit = "http_max_conns_per_client"
	BlockingQueries   Limit = "blocking_queries"
	RequestBodies     Limit = "request_bodies"
	WriteQueue        Limit = "write_queue"
	ReadRate          Limit = "read_rate"
	WriteRate         Limit = "write_rate"
	ClientReadRate    Limit = "client_read_rate"
	ClientWriteRate   Limit = "client_write_rate"
)

// RaiseMaxConns is the remedy for MaxConns.
const RaiseMaxConns = "Raise the limit of open files (ulimit -n, LimitNOFILE of systemd) or limits.http_max_conns, or have clients share connections"

// A Refusal is the error for a request that exceeded a limit. The request had no effect, and may be retried.
type Refusal struct {
	Limit Limit
	Why   string // a clause with the value of the limit
	Next  string // how to raise or avoid it
}

// Error implements error.
func (r *Refusal) Error() string { return fmt.Sprintf("too many requests: %s. %s", r.Why, r.Next) }

// Respond writes the refusal as status 429. Every limit recovers continuously, so clients may retry after a second.
func (r *Refusal) Respond(w http.ResponseWriter) {
	h, text := w.Header(), r.Error()
	h.Set("Retry-After", "1")
	h.Set("Content-Type", "text/plain; charset=utf-8")
	h.Set("Content-Length", strconv.Itoa(len(text)))
	h.Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(http.StatusTooManyRequests)
	_, _ = w.Write([]byte(text)) // the client may have disconnected
}
