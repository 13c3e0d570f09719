// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package direct

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
)

// After a partly read body is closed, both later and concurrent reads fail instead of returning EOF.
func TestClosedBody(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = w.Write(bytes.Repeat([]byte("x"), 2*maxBufferedBody))
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	defer s.Close()
	c, _ := client(t)
	resp, err := c.Get(s.URL)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(resp.Body, make([]byte, 2*maxBufferedBody)); err != nil {
		t.Fatal(err)
	}
	meanwhile := make(chan error)
	go func() { _, err := io.Copy(io.Discard, resp.Body); meanwhile <- err }()
	runtime.Gosched() // usually lets the reader block first; either order must fail the read
	_ = resp.Body.Close()
	if err := <-meanwhile; err == nil {
		t.Error("a concurrent read reached EOF on a truncated body")
	}
	if _, err := resp.Body.Read(make([]byte, 1)); err == nil || errors.Is(err, io.EOF) {
		t.Errorf("read after it was closed: %v", err)
	}
}

// Nothing is sent if the context is already canceled.
func TestCanceledBeforeSend(t *testing.T) {
	got := make(chan string, 1)
	url := script(t, func(c net.Conn, r *bufio.Reader) {
		answerTo(t, c, r, ok)
		more, _ := io.ReadAll(r)
		got <- string(more)
	})
	c, _ := client(t)
	if _, err := do(t, c, "GET", url, ""); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, url, strings.NewReader("value"))
	if err != nil {
		t.Fatal(err)
	}
	if resp, err := c.Do(req); !errors.Is(err, context.Canceled) {
		_ = resp.Body.Close()
		t.Error(err)
	}
	c.CloseIdleConnections()
	if more := <-got; more != "" {
		t.Errorf("the server got %q", more)
	}
}

// An endless stream of 103 responses hits the header limit, and a connection is not reused after a 101 response.
func TestInformationalResponses(t *testing.T) {
	url := script(t, func(c net.Conn, r *bufio.Reader) {
		answerTo(t, c, r, "")
		for err := error(nil); err == nil; {
			_, err = io.WriteString(c, "HTTP/1.1 103 Early Hints\r\nLink: "+strings.Repeat("x", 2000)+"\r\n\r\n")
		}
	}, func(c net.Conn, r *bufio.Reader) {
		answerTo(t, c, r, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
	}, func(c net.Conn, r *bufio.Reader) {
		answerTo(t, c, r, ok)
	})
	c, dials := client(t)
	if _, err := do(t, c, "GET", url, ""); err == nil || !strings.Contains(err.Error(), "headers exceed") {
		t.Error(err)
	}
	if got, err := do(t, c, "PUT", url, "value"); got != "101 " || err != nil {
		t.Error(got, err)
	}
	if got, err := do(t, c, "PUT", url, "value"); got != "200 ok" || err != nil || dials.Load() != 3 {
		t.Error(got, err, dials.Load())
	}
}

// Unsolicited data after a response is not mistaken for the next response, even if it arrives later.
func TestUnsolicitedData(t *testing.T) {
	sent := make(chan struct{})
	url := script(t, func(c net.Conn, r *bufio.Reader) {
		answerTo(t, c, r, ok)
		_, _ = io.WriteString(c, strings.Replace(ok, "200 OK", "408 Request Timeout", 1))
		close(sent)
		_, _ = r.ReadByte()
	}, func(c net.Conn, r *bufio.Reader) { answerTo(t, c, r, ok) })
	c, _ := client(t)
	if got, err := do(t, c, "GET", url, ""); got != "200 ok" || err != nil {
		t.Fatal(got, err)
	}
	<-sent
	age(c)
	if got, err := do(t, c, "PUT", url, "value"); got != "200 ok" || err != nil {
		t.Error(got, err)
	}
}
