// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package direct

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// client returns an http.Client and a counter of its dials.
func client(t *testing.T) (*http.Client, *atomic.Int32) {
	t.Helper()
	dials := new(atomic.Int32)
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		dials.Add(1)
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	base := &http.Transport{DialContext: dial, MaxIdleConnsPerHost: 10, IdleConnTimeout: time.Minute, DisableCompression: true}
	c := &http.Client{Transport: New(base)}
	t.Cleanup(c.CloseIdleConnections)
	return c, dials
}

// age makes the idle connections old enough to be checked before they are reused.
func age(c *http.Client) {
	t, _ := c.Transport.(*Transport)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, conns := range t.mu.idle {
		for _, idle := range conns {
			idle.used = idle.used.Add(-freshFor)
		}
	}
}

func do(t *testing.T, c *http.Client, method, url, body string) (string, error) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := c.Do(req)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	return fmt.Sprint(resp.StatusCode, " ", string(b)), err
}

// Responses equal those of net/http's transport, and the connection is reused whenever possible.
func TestExchanges(t *testing.T) {
	long := strings.Repeat("long", maxBody)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		switch r.URL.Path {
		case "/none":
			w.WriteHeader(http.StatusNoContent)
		case "/long":
			_, _ = io.WriteString(w, long)
		case "/hint":
			w.WriteHeader(http.StatusEarlyHints)
			_, _ = io.WriteString(w, "after it")
		case "/moved":
			http.Redirect(w, r, "/to?a=1", http.StatusTemporaryRedirect)
		case "/last":
			w.Header().Set("Connection", "close")
		default:
			_, _ = fmt.Fprintf(w, "%s %s %s %q %v", r.Method, r.URL, r.Host, body, r.Header)
		}
	}))
	defer s.Close()
	ours, dials := client(t)
	theirs := s.Client()
	for _, test := range []struct{ method, path, body string }{
		{"GET", "/a?b=c%20d", ""},
		{"PUT", "/a%2Fb", "value"},
		{"PUT", "/a", strings.Repeat("x", maxBody)},
		{"DELETE", "/none", ""},
		{"GET", "/long", ""},
		{"GET", "/hint", ""},
		{"PUT", "/moved", "value"},
		{"POST", "/a", ""},
		{"GET", "/last", ""},
		{"GET", "/a", ""},
	} {
		got, err := do(t, ours, test.method, s.URL+test.path, test.body)
		want, wantErr := do(t, theirs, test.method, s.URL+test.path, test.body)
		want = strings.Replace(want, "Accept-Encoding:[gzip] ", "", 1) // our base transport disables compression
		if got != want || err != nil || wantErr != nil {
			t.Errorf("%s %s: %.200q, %v; net/http has %.200q, %v", test.method, test.path, got, err, want, wantErr)
		}
	}
	if n := dials.Load(); n != 2 { // the second after /last
		t.Errorf("%d connections", n)
	}
}

// script starts a server that handles its nth connection with the nth function, and returns its URL.
func script(t *testing.T, conns ...func(net.Conn, *bufio.Reader)) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for _, serve := range conns {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			serve(c, bufio.NewReader(c))
			_ = c.Close()
		}
	})
	t.Cleanup(func() { _ = ln.Close(); wg.Wait() })
	return "http://" + ln.Addr().String() + "/"
}

func answerTo(t *testing.T, c net.Conn, r *bufio.Reader, text string) {
	t.Helper()
	req, err := http.ReadRequest(r)
	if err != nil {
		t.Error(err)
		return
	}
	if _, err := io.Copy(io.Discard, req.Body); err != nil {
		t.Error(err)
	}
	_, _ = io.WriteString(c, text)
}

const ok = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"

// A request uses a new connection if the server has closed the idle one, and is resent only if that is safe.
func TestServerCloses(t *testing.T) {
	once := func(c net.Conn, r *bufio.Reader) { answerTo(t, c, r, ok) }
	takes := func(c net.Conn, r *bufio.Reader) { answerTo(t, c, r, ok); answerTo(t, c, r, "") }
	half := func(c net.Conn, r *bufio.Reader) { answerTo(t, c, r, ok); answerTo(t, c, r, ok[:9]) }
	for name, test := range map[string]struct {
		method string
		first  func(net.Conn, *bufio.Reader)
		err    bool
	}{
		"a write after it closed":        {"PUT", once, false},
		"a read after it closed":         {"GET", once, false},
		"a write that it received":       {"PUT", takes, true},
		"a read that it received":        {"GET", takes, false},
		"a read with a partial response": {"GET", half, true},
	} {
		t.Run(name, func(t *testing.T) {
			closed := make(chan struct{})
			url := script(t, func(c net.Conn, r *bufio.Reader) { test.first(c, r); _ = c.Close(); close(closed) }, once)
			c, _ := client(t)
			if got, err := do(t, c, "GET", url, ""); got != "200 ok" || err != nil {
				t.Fatal(got, err)
			}
			if name == "a write after it closed" || name == "a read after it closed" {
				<-closed
				age(c)
			}
			if got, err := do(t, c, test.method, url, "value"); (err != nil) != test.err || err == nil && got != "200 ok" {
				t.Errorf("%q, %v", got, err)
			}
			if test.err { // so that the script ends
				_, _ = do(t, c, "GET", url, "")
			}
		})
	}
}

// Cancellation takes effect immediately, both before and during the response, and the connection is not reused.
func TestContext(t *testing.T) {
	gone := errors.New("no longer")
	arrived := make(chan struct{})
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/never" {
			close(arrived)
		}
		if r.URL.Path == "/half" {
			_, _ = w.Write(bytes.Repeat([]byte("x"), 2*maxBufferedBody))
			_ = http.NewResponseController(w).Flush()
		}
		if r.URL.Path != "/" {
			<-r.Context().Done()
		}
	}))
	defer s.Close()
	for _, path := range []string{"/never", "/half"} {
		c, dials := client(t)
		if _, err := do(t, c, "GET", s.URL, ""); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL+path, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		if path == "/never" {
			go func() { <-arrived; cancel(gone) }()
		}
		resp, err := c.Do(req)
		if err == nil {
			cancel(gone)
			_, err = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
		}
		if !errors.Is(err, gone) {
			t.Errorf("%s: %v", path, err)
		}
		if _, err := do(t, c, "GET", s.URL, ""); err != nil || dials.Load() != 2 {
			t.Errorf("%s: afterwards %v, with %d connections", path, err, dials.Load())
		}
		cancel(nil)
	}
}

// All idle connections are eventually closed, including those above MaxIdleConnsPerHost.
func TestIdle(t *testing.T) {
	var mu sync.Mutex
	open := 0
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	closed := sync.NewCond(&mu)
	s.Config.ConnState = func(_ net.Conn, is http.ConnState) {
		mu.Lock()
		defer mu.Unlock()
		switch is {
		case http.StateNew:
			open++
		case http.StateClosed:
			open--
			closed.Signal()
		}
	}
	s.Start()
	defer s.Close()
	c := &http.Client{Transport: New(&http.Transport{DialContext: new(net.Dialer).DialContext, MaxIdleConnsPerHost: 2, IdleConnTimeout: 50 * time.Millisecond})}
	var wg sync.WaitGroup
	for range 5 {
		wg.Go(func() {
			if _, err := do(t, c, "GET", s.URL, ""); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	mu.Lock()
	defer mu.Unlock()
	for open > 0 {
		closed.Wait()
	}
}

// A server cannot exhaust the client's memory with headers.
func TestLongHeaders(t *testing.T) {
	url := script(t, func(c net.Conn, r *bufio.Reader) {
		answerTo(t, c, r, "HTTP/1.1 200 OK\r\nX: ")
		line := bytes.Repeat([]byte("x"), maxHead/4)
		for range 5 {
			_, _ = c.Write(line)
		}
	})
	c, _ := client(t)
	if _, err := do(t, c, "GET", url, ""); err == nil || !strings.Contains(err.Error(), "headers exceed") {
		t.Error(err)
	}
}

func BenchmarkGet(b *testing.B) {
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer s.Close()
	base := func() *http.Transport {
		return &http.Transport{DialContext: new(net.Dialer).DialContext, MaxIdleConnsPerHost: 2, IdleConnTimeout: time.Minute}
	}
	for name, t := range map[string]http.RoundTripper{"direct": New(base()), "net.http": base()} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			c := &http.Client{Transport: t}
			defer c.CloseIdleConnections()
			for b.Loop() {
				resp, err := c.Get(s.URL)
				if err != nil {
					b.Fatal(err)
				}
				_ = resp.Body.Close()
			}
		})
	}
}
