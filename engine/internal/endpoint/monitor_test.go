// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
)

// TestMonitor streams the log of a real server, at a different level than the logger's, until the node stops.
func TestMonitor(t *testing.T) {
	log := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Error, Output: io.Discard})
	stopping := make(chan struct{})
	base := serve(t, endpointtest.NewMemory(), wiring.Config{Logger: log, Stopping: stopping})
	var bodies []io.ReadCloser
	for i := range 5 {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+"/v1/agent/monitor?loglevel=warn", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = resp.Body.Close() }()
		if (resp.StatusCode == http.StatusOK) != (i < 4) {
			t.Fatalf("client %d: %s", i+1, resp.Status)
		}
		bodies = append(bodies, resp.Body)
	}
	log.Named("raft").Info("not asked for")
	log.Named("raft").Warn("asked for", "by", "all")
	lines := bufio.NewReader(bodies[0])
	if line, err := lines.ReadString('\n'); err != nil || !strings.HasSuffix(line, "[WARN]  raft: asked for: by=all\n") {
		t.Errorf("%q, %v", line, err)
	}
	close(stopping)
	if rest, err := io.ReadAll(lines); err != nil || len(rest) > 0 {
		t.Errorf("at the end: %q, %v", rest, err)
	}
}

func TestMetricsStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := endpointtest.Handler(endpointtest.NewMemory(), wiring.Config{Metrics: says("{}")})
		ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second)
		defer cancel()
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/v1/agent/metrics/stream", http.NoBody))
		if got, want := w.Body.String(), strings.Repeat("{}\n", 3); got != want || !w.Flushed {
			t.Errorf("got %q, want %q; flushed: %t", got, want, w.Flushed)
		}
	})
}

// pipeWriter is a client that reads as slowly as the test does.
type pipeWriter struct {
	*httptest.ResponseRecorder
	*io.PipeWriter
}

func (w pipeWriter) Write(b []byte) (int, error) { return w.PipeWriter.Write(b) }

// TestMonitorOfSlowClient checks that a slow client loses lines, learns how many, and never blocks logging.
func TestMonitorOfSlowClient(t *testing.T) {
	log := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard})
	h := endpointtest.Handler(endpointtest.NewMemory(), wiring.Config{Logger: log})
	r, w := io.Pipe()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		req := httptest.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/v1/agent/monitor?logjson", http.NoBody)
		h.ServeHTTP(pipeWriter{httptest.NewRecorder(), w}, req)
	}()
	defer func() { cancel(); _ = r.Close(); <-ended }()
	lines := json.NewDecoder(r)
	type line struct {
		Message string `json:"@message"`
		Lines   int    `json:"lines"`
	}
	next := func() (l line) {
		t.Helper()
		if err := lines.Decode(&l); err != nil {
			t.Fatal(err)
		}
		return l
	}
	again := func(message string) (enough func()) { // logs repeatedly, because any single line may be dropped
		seen := make(chan struct{})
		go func() {
			for {
				select {
				case <-seen:
					return
				case <-time.After(time.Millisecond):
					log.Info(message)
				}
			}
		}()
		return func() { close(seen) }
	}
	there := again("hello")
	next()
	there()
	const all = 2000
	for i := range all {
		log.Info(fmt.Sprint(i), "padding", strings.Repeat("x", i)) // exceeds both the line limit and the byte limit
	}
	defer again("after")()
	seen, lost := 0, 0
	for last := false; !last; {
		switch l := next(); {
		case l.Lines > 0:
			lost += l.Lines
		case l.Message == "after":
			last = true
		case l.Message != "hello":
			seen++
		}
	}
	if lost < all/2 || seen+lost < all {
		t.Errorf("%d of %d lines were seen, and %d lost", seen, all, lost)
	}
}
