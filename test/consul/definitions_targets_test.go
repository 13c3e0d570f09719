// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"regexp"
	"sync"
	"testing"
	"time"
)

// targets are what the check of one trial may probe. Each records the last probe that it has received.
type targets struct {
	addresses map[string]string // by placeholder
	closers   []io.Closer

	mu   sync.Mutex
	seen map[string]string // by placeholder
}

var targetRE = regexp.MustCompile(`<(http|tcp|udp|grpc|h2ping|script)>`)

// expand opens the targets that a text names, and inserts their addresses.
func (ts *targets) expand(t *testing.T, text string) string {
	t.Helper()
	return targetRE.ReplaceAllStringFunc(text, func(kind string) string {
		if ts.addresses[kind] == "" {
			ts.addresses[kind] = ts.open(t, kind)
		}
		return ts.addresses[kind]
	})
}

func (ts *targets) open(t *testing.T, kind string) (address string) {
	t.Helper()
	switch kind {
	case "<script>":
		return t.TempDir()
	case "<udp>":
		conn, err := net.ListenPacket("udp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		ts.closers = append(ts.closers, conn)
		go ts.serveUDP(conn)
		return conn.LocalAddr().String()
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Protocols: new(http.Protocols), Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil {
			headers := []string{r.UserAgent(), r.Header.Get("Accept"), r.Header.Get("Accept-Encoding"), r.Header.Get("Content-Type"), r.Header.Get("X-Test")}
			ts.record(kind, fmt.Sprintf("%s %s %s %q %q", r.Method, r.URL, r.Proto, headers, body))
		}
	})}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetUnencryptedHTTP2(true)
	ts.closers = append(ts.closers, s, l)
	go func() { _ = s.Serve(sniffer{l, ts, kind}) }() // fails when it is closed
	return l.Addr().String()
}

func (ts *targets) serveUDP(conn net.PacketConn) {
	for buffer := make([]byte, 100); ; {
		n, from, err := conn.ReadFrom(buffer)
		if err != nil {
			return
		}
		ts.record("<udp>", fmt.Sprintf("datagram %q", buffer[:n]))
		_, _ = conn.WriteTo([]byte("ok"), from) // only shortens the probe
	}
}

func (ts *targets) record(kind, probe string) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.seen[kind] = probe
}

// probes returns what the targets have received.
func (ts *targets) probes() map[string]string {
	if dir := ts.addresses["<script>"]; dir != "" {
		files, _ := os.ReadDir(dir) // the test has created it
		for _, f := range files {
			ts.record("<script> "+f.Name(), "command")
		}
	}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return maps.Clone(ts.seen)
}

func (ts *targets) close() {
	for _, c := range ts.closers {
		_ = c.Close()
	}
}

// A sniffer records the connections that carry no plain HTTP request, and accepts the others.
type sniffer struct {
	net.Listener
	targets *targets
	kind    string
}

const tlsHandshake = 0x16

func (s sniffer) Accept() (net.Conn, error) {
	for {
		raw, err := s.Listener.Accept()
		if err != nil {
			return nil, err
		}
		_ = raw.SetDeadline(time.Now().Add(patience))
		conn := peekedConn{raw, bufio.NewReader(raw)}
		switch first, err := conn.reader.Peek(1); {
		case err != nil:
			s.targets.record(s.kind, "connection")
		case first[0] == tlsHandshake:
			_ = tls.Server(conn, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
				s.targets.record(s.kind, fmt.Sprintf("TLS for %q", hello.ServerName))
				return nil, errors.New("the probe is recorded")
			}}).Handshake()
		case s.kind == "<h2ping>":
			line, _ := conn.reader.ReadString('\n') // an incomplete one is replaced by the next probe
			s.targets.record(s.kind, line)
		default:
			return conn, nil
		}
		_ = conn.Close()
	}
}

type peekedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c peekedConn) Read(b []byte) (int, error) { return c.reader.Read(b) }
