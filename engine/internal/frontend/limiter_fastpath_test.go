// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/brief"
)

// TestRoomAmongBriefRequests: a connection makes room between two requests, and
// never while it has one.
func TestRoomAmongBriefRequests(t *testing.T) {
	c := newConnLimiter(hclog.NewNullLogger())
	c.limit = 1
	busy, release := make(chan struct{}), make(chan struct{})
	server := brief.New(&http.Server{ReadHeaderTimeout: time.Minute, ConnState: c.state, Handler: http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/long" {
			busy <- struct{}{}
			<-release
		}
	})}, func(*http.Request) bool { return true })
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan struct{})
	go func() { _ = server.Serve(ln); close(served) }() // its error is that it was closed
	defer func() { _ = server.Close(); <-served }()
	ask := func(path string) *bufio.Reader {
		conn, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		if err := conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(conn, "GET "+path+" HTTP/1.1\r\nHost: h\r\n\r\n") // one that is closed shows in the answer
		return bufio.NewReader(conn)
	}
	answered := func(r *bufio.Reader) bool {
		resp, err := http.ReadResponse(r, nil)
		if err != nil {
			return false
		}
		_ = resp.Body.Close()
		return true
	}
	first := ask("/long")
	<-busy
	c.mu.Lock()
	for conn := range c.mu.open {
		if c.retireLocked(conn) { // as if it had been idle a moment ago
			t.Error("a connection with a request is to be closed")
		}
	}
	c.mu.Unlock()
	if answered(ask("/")) {
		t.Error("a client was let in that there was no room for")
	}
	close(release)
	if !answered(first) {
		t.Error("the request was cut off")
	}
	for deadline := time.Now().Add(10 * time.Second); !answered(ask("/")); { // the first is idle in a moment
		if time.Now().After(deadline) {
			t.Fatal("there is no room beside an idle connection")
		}
	}
	if _, err := first.ReadByte(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the idle one is still there: %v", err)
	}
}
