// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"time"
)

// policy is the Content-Security-Policy of every response.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// ServeHTTP serves /ui and the paths below it. The code that mounts the handler is responsible for access control.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		h.Set("Allow", "GET, HEAD")
		http.Error(w, "the console supports only GET and HEAD", http.StatusMethodNotAllowed)
		return
	}
	switch r.URL.Path {
	case "/ui", "/ui/node": // router.js turns the second into a route
		respond(w, "text/html; charset=utf-8", appPage())
	case "/ui/":
		http.Redirect(w, r, "/ui", http.StatusMovedPermanently)
	case "/ui/data":
		if !c.forward(w, r) {
			c.data(w, r)
		}
	default:
		a := assets().byURL[r.URL.Path]
		if a == nil {
			c.redirect(w, r)
			return
		}
		h.Set("Content-Type", a.mime)
		h.Set("Cache-Control", "public, max-age=31536000, immutable") // the name contains the content's hash
		h.Set("Content-Length", strconv.Itoa(len(a.body)))
		_, _ = w.Write(a.body) // fails only if the client disconnected
	}
}

// redirect serves a path that is not the console's own.
func (c *Console) redirect(w http.ResponseWriter, r *http.Request) {
	page, ok := bookmarked(r.URL, c.dc)
	if !ok {
		http.Error(w, fmt.Sprintf("there is nothing at %s; the console is at /ui", r.URL.Path), http.StatusNotFound)
		return
	}
	http.Redirect(w, r, "/ui"+page, http.StatusFound)
}

func respond(w http.ResponseWriter, mime string, body []byte) {
	w.Header().Set("Content-Type", mime)
	w.Header().Set("Cache-Control", "no-store")
	_, _ = w.Write(body) // fails only if the client disconnected
}

// dataResponse is the response body of /ui/data.
type dataResponse struct {
	// Boot identifies the engine process. If it changes, the engine has restarted with a new history.
	Boot string    `json:"boot"`
	Node nodeState `json:"node"`
	// Latest holds values from the newest one-second row, whichever range was requested: the commands applied, the writes,
	// and the 99th percentile of their latency.
	Latest column `json:"latest"`
	// At is the node's current time and Times are the times of the rows, all in Unix milliseconds on the same clock.
	// StepMS is the interval between rows, and SpanMS is the retention period.
	At      int64             `json:"at"`
	StepMS  int64             `json:"step_ms"`
	SpanMS  int64             `json:"span_ms"`
	Times   []int64           `json:"times"`
	Columns map[string]column `json:"columns"`
}

// data responds with the node's state and the rows that the caller lacks. The parameters are ?range=10m (default)
// or 6h, and ?after=<time of the caller's newest row>.
func (c *Console) data(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	coarse, rows := false, int64(fineRows)
	switch v := q.Get("range"); v {
	case "", "10m":
	case "6h":
		coarse, rows = true, coarseRows
	default:
		http.Error(w, fmt.Sprintf("range %q is not kept: ask for 10m or 6h", v), http.StatusBadRequest)
		return
	}
	after := int64(math.MinInt64)
	if v := q.Get("after"); v != "" {
		var err error
		if after, err = strconv.ParseInt(v, 10, 64); err != nil {
			http.Error(w, fmt.Sprintf("after %q is not a time in Unix milliseconds", v), http.StatusBadRequest)
			return
		}
	}
	now := time.Now()
	a := dataResponse{Boot: c.boot, Node: c.describe(now), Latest: c.newest(), At: c.clock(now), Columns: make(map[string]column)}
	step, times, cols := c.rows(coarse, after)
	a.StepMS, a.SpanMS, a.Times = step.Milliseconds(), rows*step.Milliseconds(), times
	for i, col := range cols {
		a.Columns[columnKey(i)] = col
	}
	b, err := json.Marshal(&a)
	if err != nil {
		c.log.Error("the console cannot encode its data", "error", err)
		http.Error(w, "the console cannot encode its data; the engine's log has the details", http.StatusInternalServerError)
		return
	}
	respond(w, "application/json", b)
}

// Peers reaches the other servers.
type Peers interface {
	// Get requests a path, with its query, from the named server.
	Get(ctx context.Context, server, path string) (*http.Response, error)
}

// peerTimeout is shorter than the time that node.js waits for a response.
const peerTimeout = 2500 * time.Millisecond

// forward passes a request to another server if ?node names one, and reports whether it handled the request.
func (c *Console) forward(w http.ResponseWriter, r *http.Request) bool {
	query := r.URL.Query()
	name := query.Get("node")
	if name == "" || name == c.node || c.peer == nil {
		return false
	}
	query.Del("node") // so that it is forwarded only once
	ctx, cancel := context.WithTimeout(r.Context(), peerTimeout)
	defer cancel()
	resp, err := c.peer.Get(ctx, name, r.URL.Path+"?"+query.Encode())
	if err != nil {
		http.Error(w, "the server cannot be reached: "+err.Error(), http.StatusBadGateway)
		return true
	}
	defer resp.Body.Close()
	w.Header().Set("Content-Type", resp.Header.Get("Content-Type"))
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(resp.StatusCode)
	_, _ = io.Copy(w, resp.Body) // the page reports an incomplete response
	return true
}
