// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fastpath

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// pipes is a listener whose connections are in memory.
type pipes struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newPipes() *pipes { return &pipes{conns: make(chan net.Conn), closed: make(chan struct{})} }

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}
func (p *pipes) Close() error   { p.once.Do(func() { close(p.closed) }); return nil }
func (p *pipes) Addr() net.Addr { return &net.UnixAddr{Name: "pipe", Net: "unix"} }
func (p *pipes) dial() *client {
	ours, theirs := net.Pipe()
	p.conns <- theirs
	return &client{Conn: ours, r: bufio.NewReader(ours)}
}

// client sends raw HTTP.
type client struct {
	net.Conn
	r *bufio.Reader
}

func (c *client) send(t *testing.T, text string) {
	t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
}

// answer returns the next response as text, without the Date and Content-Length headers.
func (c *client) answer(t *testing.T) string {
	t.Helper()
	r, err := http.ReadResponse(c.r, nil)
	if err != nil {
		return err.Error()
	}
	b, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := http.ParseTime(r.Header.Get("Date")); err != nil && r.StatusCode != http.StatusBadRequest {
		t.Errorf("%s: %v", r.Status, err)
	}
	r.Header.Del("Date")
	r.Header.Del("Content-Length") // net/http uses chunked encoding above a few kB
	var out strings.Builder
	fmt.Fprintln(&out, r.Status, r.Close)
	_ = r.Header.Write(&out)
	return out.String() + string(b)
}

const testTimeout = 10 * time.Second

// start starts a server that is closed at the end of the test.
func start(t *testing.T, h http.Handler) (*Server, *pipes) {
	t.Helper()
	s := New(&http.Server{Handler: h, ReadHeaderTimeout: testTimeout, IdleTimeout: 12 * testTimeout, WriteTimeout: time.Hour, ErrorLog: log.New(io.Discard, "", 0)},
		func(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/brief") })
	ln := newPipes()
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := s.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
			t.Errorf("Serve returned %v", err)
		}
	})
	t.Cleanup(func() { _ = s.Close(); wg.Wait() })
	return s, ln
}

// echo responds with a description of the request.
func echo(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/brief/unread" {
		http.Error(w, "no", http.StatusForbidden)
		return
	}
	body, err := io.ReadAll(r.Body)
	if r.URL.Path == "/brief/none" {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	w.Header()["X-Text"] = []string{"one\r\nline: only", "second"}
	fmt.Fprintf(w, "%s %s %q %q %q %d %s %v %v %q", r.Method, r.RequestURI, r.URL.Path, r.URL.RawPath, r.URL.RawQuery, r.ContentLength, r.Host, err, r.TLS != nil, body)
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		fmt.Fprintf(w, "\n%s: %q", name, r.Header[name])
	}
}

// requests are raw requests as sent by clients, proxies and netcat users. Those whose name starts with "brief" must
// take the fast path.
var requests = map[string]string{
	"brief get":           "GET /brief HTTP/1.1\r\nHost: a\r\n\r\n",
	"brief query":         "GET /brief/a?raw&x=1 HTTP/1.1\r\nHost: a:8500\r\nUser-Agent: Go-http-client/1.1\r\nAccept-Encoding: gzip\r\n\r\n",
	"brief escapes":       "GET /brief/%2Fa%20b?c=%41+ HTTP/1.1\r\nHost: [::1]:1\r\n\r\n",
	"brief empty query":   "GET /brief? HTTP/1.1\r\nHost: a\r\n\r\n",
	"brief put":           "PUT /brief HTTP/1.1\r\nhost: a\r\ncontent-length: 5\r\nx-consul-token:  secret \r\n\r\nvalue",
	"brief empty put":     "PUT /brief HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n",
	"brief long put":      "PUT /brief HTTP/1.1\r\nHost: a\r\nContent-Length: 9000\r\n\r\n" + strings.Repeat("123456789", 1000),
	"brief unread":        "PUT /brief/unread HTTP/1.1\r\nHost: a\r\nContent-Length: 9000\r\n\r\n" + strings.Repeat("123456789", 1000),
	"brief no answer":     "DELETE /brief/none HTTP/1.1\r\nHost: a\r\nConnection: keep-alive\r\n\r\n",
	"another path":        "GET /other HTTP/1.1\r\nHost: a\r\n\r\n",
	"another method":      "POST /brief HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx",
	"chunks":              "PUT /brief HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n",
	"two lengths":         "PUT /brief HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\nx",
	"lengths that differ": "PUT /brief HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nx",
	"no number":           "PUT /brief HTTP/1.1\r\nHost: a\r\nContent-Length: +1\r\n\r\nx",
	"both lengths":        "PUT /brief HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n",
	"last request":        "GET /brief HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n",
	"old version":         "GET /brief HTTP/1.0\r\n\r\n",
	"no host":             "GET /brief HTTP/1.1\r\n\r\n",
	"two hosts":           "GET /brief HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n",
	"odd host":            "GET /brief HTTP/1.1\r\nHost: a/b\r\n\r\n",
	"two lines":           "GET /brief HTTP/1.1\r\nHost: a\r\nX-A: 1\r\n 2\r\n\r\n",
	"space before colon":  "GET /brief HTTP/1.1\r\nHost : a\r\n\r\n",
	"same header twice":   "GET /brief HTTP/1.1\r\nHost: a\r\nX-A: 1\r\nX-A: 2\r\n\r\n",
	"proxy's target":      "GET http://b/brief HTTP/1.1\r\nHost: a\r\n\r\n",
	"two slashes":         "GET //b/brief HTTP/1.1\r\nHost: a\r\n\r\n",
	"bad escape":          "GET /brief/%zz HTTP/1.1\r\nHost: a\r\n\r\n",
	"raw UTF-8":           "GET /brief/ä?ö HTTP/1.1\r\nHost: a\r\nX-A: ü\r\n\r\n",
	"long header":         "GET /brief HTTP/1.1\r\nHost: a\r\nX-A: " + strings.Repeat("a", 2*headBytes) + "\r\n\r\n",
	"many headers":        "GET /brief HTTP/1.1\r\nHost: a\r\n" + manyHeaders() + "\r\n",
	"no HTTP":             "hello\r\n\r\n",
	"one line":            "SSH-2.0-OpenSSH\r\n",
	"line feeds":          "GET /brief HTTP/1.1\nHost: a\n\n",
	"one line feed":       "GET /brief HTTP/1.1\r\nHost: a\n\r\n",
	"typed by hand":       "GET /brief HTTP/1.0\n\n",
}

func manyHeaders() string {
	var b strings.Builder
	for i := range 2 * maxHeaders {
		fmt.Fprintf(&b, "X-%d: %d\r\n", i, i)
	}
	return b.String()
}

// Every response equals that of net/http, on either path. Each request is sent twice, after a fast-path request on the
// same connection.
func TestAnswers(t *testing.T) {
	for name, text := range requests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const before = "GET /brief/before HTTP/1.1\r\nHost: a\r\n\r\n"
				ask := func(c *client) (all []string) {
					defer func() { _ = c.Close() }()
					for _, text := range []string{before, text, text} {
						go func() { _, _ = io.WriteString(c, text) }() // the server stops reading a rejected request
						got := c.answer(t)
						if all = append(all, got); !strings.HasPrefix(got, "200 OK false") {
							break
						}
					}
					return all
				}
				var here bool
				_, ours := start(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					_, here = w.(*responseWriter)
					here = here && r.URL.Path != "/brief/before"
					echo(w, r)
				}))
				brief := strings.HasPrefix(name, "brief")
				got := ask(ours.dial())
				if here != brief {
					t.Errorf("served on the fast path: %v", here)
				}
				theirs := newPipes()
				s := &http.Server{Handler: http.HandlerFunc(echo), ReadHeaderTimeout: testTimeout, ErrorLog: log.New(io.Discard, "", 0)}
				var wg sync.WaitGroup
				wg.Go(func() { _ = s.Serve(theirs) })
				defer func() { _ = s.Close(); wg.Wait() }()
				if want := ask(theirs.dial()); !slices.Equal(got, want) {
					t.Errorf("%q\nnet/http responds with\n%q", got, want)
				}
			})
		})
	}
}

// FuzzParse checks that every request that parse accepts is parsed identically by net/http.
func FuzzParse(f *testing.F) {
	for _, text := range requests {
		head, _, _ := strings.Cut(text, "\r\n\r\n")
		f.Add([]byte(head))
	}
	f.Fuzz(func(t *testing.T, head []byte) {
		head = append(bytes.Clone(head), endOfHead...)
		if i := bytes.Index(head, endOfHead); i+len(endOfHead) != len(head) || len(head) > headBytes {
			return
		}
		c := &Conn{exchange: &exchange{template: &http.Request{Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1}, header: make(http.Header)}}
		if !c.parse(head) {
			return
		}
		got := &c.request
		want, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(head)))
		if err != nil {
			t.Fatalf("%q was accepted, but net/http returns %v", head, err)
		}
		if got.Method != want.Method || *got.URL != *want.URL || got.RequestURI != want.RequestURI || got.Host != want.Host || got.Proto != want.Proto ||
			got.ContentLength != want.ContentLength || got.Close != want.Close || len(want.TransferEncoding) > 0 ||
			!maps.EqualFunc(got.Header, want.Header, slices.Equal[[]string]) {
			t.Fatalf("%q:\n%+v\nnet/http reads\n%+v", head, got, want)
		}
	})
}

// A client is disconnected if it exceeds the header timeout or the idle timeout, but not for a shorter pause between
// requests or while it waits for a response.
func TestSlowClients(t *testing.T) {
	const request = "GET /brief HTTP/1.1\r\nHost: a\r\n\r\n"
	long := 5 * testTimeout
	for name, test := range map[string]struct {
		parts []string
		waits time.Duration // before each part
		ends  time.Duration // when the server closes the connection, from its start; 0 for never
	}{
		"nothing at all":    {nil, 0, testTimeout},
		"half a head":       {[]string{request[:9]}, time.Second, testTimeout},
		"between requests":  {[]string{request, request, request}, long, 0},
		"a head in pieces":  {[]string{request, request[:9], request[9:]}, time.Second, 0},
		"half a second one": {[]string{request, request[:9]}, time.Second, 2*time.Second + testTimeout},
		"no second one":     {[]string{request}, time.Second, time.Second + 15*testTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, ln := start(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(time.Second) }))
				began := time.Now()
				c := ln.dial()
				defer func() { _ = c.Close() }()
				if test.waits == long { // the first request has the shorter header timeout
					test.parts = append([]string{request}, test.parts...)
				}
				unended := ""
				for i, part := range test.parts {
					if i > 0 || test.waits != long {
						time.Sleep(test.waits)
					}
					c.send(t, part)
					if unended += part; strings.HasSuffix(unended, "\r\n\r\n") {
						if got := c.answer(t); !strings.HasPrefix(got, "200 OK") {
							t.Fatal(got)
						}
						unended = ""
					}
				}
				if test.ends == 0 {
					return
				}
				if _, err := c.r.ReadByte(); !errors.Is(err, io.EOF) {
					t.Error(err)
				}
				// Each complete request took one second to serve.
				if got := time.Since(began) - time.Duration(strings.Count(strings.Join(test.parts, ""), "\r\n\r\n"))*time.Second; got != test.ends {
					t.Errorf("closed after %v, want %v", got, test.ends)
				}
			})
		})
	}
}

// Shutdown completes requests in progress with "Connection: close", and closes idle connections immediately.
func TestShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ln := start(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.RawQuery == "slow" {
				time.Sleep(time.Second)
			}
		}))
		idle, slow := ln.dial(), ln.dial()
		idle.send(t, "GET /brief HTTP/1.1\r\nHost: a\r\n\r\n")
		idle.answer(t)
		slow.send(t, "GET /brief?slow HTTP/1.1\r\nHost: a\r\n\r\n")
		synctest.Wait()
		began := time.Now()
		ended := make(chan error, 1)
		go func() { ended <- s.Shutdown(t.Context()) }()
		if _, err := idle.r.ReadByte(); !errors.Is(err, io.EOF) || time.Since(began) != 0 {
			t.Errorf("an idle connection: %v after %v", err, time.Since(began))
		}
		if got := slow.answer(t); !strings.HasPrefix(got, "200 OK true") {
			t.Errorf("request in progress: %s", got)
		}
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// Shutdown returns the context's error on timeout. Close then aborts the remaining requests.
func TestShutdownTakesTooLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ln := start(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(time.Minute) }))
		c := ln.dial()
		c.send(t, "GET /brief HTTP/1.1\r\nHost: a\r\n\r\n")
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := s.Shutdown(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		if _, err := c.r.ReadByte(); !errors.Is(err, io.EOF) {
			t.Error(err)
		}
		time.Sleep(time.Minute) // let the handler finish
	})
}

// A panic in a handler closes only that client's connection.
func TestPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, ln := start(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.RawQuery != "" {
				panic(r.URL.RawQuery)
			}
		}))
		for range 2 {
			c := ln.dial()
			c.send(t, "GET /brief HTTP/1.1\r\nHost: a\r\n\r\n")
			if got := c.answer(t); !strings.HasPrefix(got, "200 OK") {
				t.Error(got)
			}
			c.send(t, "GET /brief?oh HTTP/1.1\r\nHost: a\r\n\r\n")
			if _, err := c.r.ReadByte(); !errors.Is(err, io.EOF) {
				t.Error(err)
			}
		}
	})
}

// The ConnState hook sees one connection, even across a handover.
func TestStates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		states := make(map[net.Conn][]http.ConnState)
		s := New(&http.Server{Handler: http.HandlerFunc(echo), ConnState: func(c net.Conn, is http.ConnState) {
			mu.Lock()
			defer mu.Unlock()
			states[c] = append(states[c], is)
		}}, func(r *http.Request) bool { return r.URL.Path == "/brief" })
		ln := newPipes()
		var wg sync.WaitGroup
		wg.Go(func() { _ = s.Serve(ln) })
		for _, path := range []string{"/brief", "/other"} {
			c := ln.dial()
			c.send(t, "GET "+path+" HTTP/1.1\r\nHost: a\r\n\r\n")
			c.answer(t)
			_ = c.Close()
		}
		synctest.Wait()
		_ = s.Close()
		wg.Wait()
		if len(states) != 2 {
			t.Errorf("%d connections were seen", len(states))
		}
		for _, all := range states {
			if all[0] != http.StateNew || all[len(all)-1] != http.StateClosed {
				t.Errorf("%v", all)
			}
		}
	})
}

// Handlers see the TLS state, and a plain HTTP client gets an explanatory response.
func TestTLS(t *testing.T) {
	with := httptest.NewTLSServer(nil) // for its certificate
	defer with.Close()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := New(&http.Server{Handler: http.HandlerFunc(echo), ReadHeaderTimeout: testTimeout, ErrorLog: log.New(io.Discard, "", 0)},
		func(r *http.Request) bool { return r.URL.Path == "/brief" })
	var wg sync.WaitGroup
	wg.Go(func() { _ = s.Serve(tls.NewListener(ln, &tls.Config{Certificates: with.TLS.Certificates})) })
	defer func() { _ = s.Close(); wg.Wait() }()
	for _, path := range []string{"/brief", "/other", "/brief"} {
		resp, err := with.Client().Get("https://" + ln.Addr().String() + path)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil || !strings.Contains(string(body), "<nil> true") {
			t.Errorf("%s: %s, %v", path, body, err)
		}
	}
	resp, err := http.Get("http://" + ln.Addr().String() + "/brief")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if body, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(body), "HTTPS server") {
		t.Errorf("%s, %v", body, err)
	}
}
