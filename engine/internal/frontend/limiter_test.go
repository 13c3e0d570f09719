// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Clients that kept their connections took every descriptor of the process: new
// ones waited for ever, and the log was silent.
func TestNewClientsFindRoom(t *testing.T) {
	var log bytes.Buffer
	c := newConnLimiter(hclog.New(&hclog.LoggerOptions{Output: &log}))
	c.limit = 3
	busy, release := make(chan struct{}), make(chan struct{})
	idle := make(chan struct{}, 10)
	state := func(conn net.Conn, s http.ConnState) {
		if c.state(conn, s); s == http.StateIdle {
			idle <- struct{}{}
		}
	}
	server := &http.Server{ReadHeaderTimeout: time.Minute, ConnState: state, Handler: http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/long" {
			busy <- struct{}{}
			<-release
		}
	})}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan struct{})
	go func() { _ = server.Serve(c.watch(ln)); close(served) }() // its error is that it was closed
	defer func() { close(release); _ = server.Close(); <-served }()
	ask := func(path string) (net.Conn, *bufio.Reader) {
		conn, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		_, _ = io.WriteString(conn, "GET "+path+" HTTP/1.1\r\nHost: h\r\n\r\n") // one that is closed shows in the answer
		return conn, bufio.NewReader(conn)
	}
	answered := func(r *bufio.Reader) bool {
		line, err := r.ReadString('\n')
		return err == nil && strings.Contains(line, "200 OK")
	}
	for i := range 10 { // and all stay open
		if _, r := ask("/"); !answered(r) {
			t.Fatalf("client %d got no answer", i+1)
		}
		<-idle
	}
	if c.problem(time.Now()) != nil {
		t.Error("the status says that clients are turned away")
	}
	for range 3 {
		ask("/long")
		<-busy
	}
	if _, r := ask("/"); answered(r) {
		t.Error("a client was let in that there was no room for")
	}
	if p := c.problem(time.Now()); p == nil || !p.Failing {
		t.Errorf("the status has %v", p)
	}
	if c.problem(time.Now().Add(2*refusalWindow)) != nil {
		t.Error("the status still has it, although nobody was turned away for long")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := strings.Count(log.String(), "file descriptors"); n != 1 {
		t.Errorf("the log names it %d times a minute:\n%s", n, log.String())
	}
}
