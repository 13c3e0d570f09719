// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"time"
)

// A client node upgrades one connection to HTTP/2, and sends all requests as streams on it. The upgrade is a header of a
// readiness probe.

const (
	// streamsProtocol is the value of the Upgrade header. An incompatible change needs another one.
	streamsProtocol = "holdfast-streams/1"
	// connectTimeout limits the handshake and the upgrade together. Within it, peernet.HandshakeTimeout limits TCP and TLS.
	// The upgrade may take longer, because abandoning it would waste the handshake of a busy server.
	connectTimeout = 10 * time.Second

	// StreamWindow is how much of a body may have arrived without being read.
	StreamWindow = 128 << 10
	// maxStreams is about as many windows as fit into the largest window that HTTP/2 allows for a connection.
	maxStreams = 16_000
	// maxHeaderBytes limits the headers of a stream, each of which HTTP/2 counts with headerOverhead more than its text.
	maxHeaderBytes = 128 << 10
	headerOverhead = 32
	// frameBytes is the smallest frame size of HTTP/2. A connection keeps a buffer for its largest frame.
	frameBytes = 16 << 10
	// stuckAfter is how long the other end may accept no byte at all.
	stuckAfter = time.Minute
)

// A refusal is the response of a server that has no room for a connection with streams.
type refusal struct {
	header http.Header
	body   []byte
}

// Error implements error.
func (r *refusal) Error() string { return string(r.body) }

// response returns a copy of the server's response.
func (r *refusal) response() *http.Response {
	return &http.Response{
		StatusCode: http.StatusTooManyRequests, Header: r.header.Clone(),
		ContentLength: int64(len(r.body)), Body: io.NopCloser(bytes.NewReader(r.body)),
	}
}

// refusalIn returns nil if err is not a refusal.
func refusalIn(err error) *refusal {
	r, _ := errors.AsType[*refusal](err)
	return r
}

// streamSettings returns what both ends of a connection have in common.
func streamSettings() (*http.Protocols, *http.HTTP2Config) {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true) // package peernet has added TLS below
	return protocols, &http.HTTP2Config{
		MaxConcurrentStreams:          maxStreams,
		MaxReceiveBufferPerStream:     StreamWindow,
		MaxReceiveBufferPerConnection: maxStreams * StreamWindow, // so that unread streams can never block the others
		MaxReadFrameSize:              frameBytes,
		MaxEncoderHeaderTableSize:     paddingBytes, // a larger table would replace the padding of status.go by an index
		WriteByteTimeout:              stuckAfter,
	}
}

// NewStreamServer returns a server for the connections that AcceptStreams returns. It sets no deadlines for requests.
func NewStreamServer(handler http.Handler) *http.Server {
	const addedBytes = 4 << 10 // for the headers that are added after headerBytes
	s := &http.Server{Handler: handler, ReadHeaderTimeout: connectTimeout, MaxHeaderBytes: maxHeaderBytes + addedBytes}
	s.MaxHeaderValueCount = s.MaxHeaderBytes // a client node checks only the size of the headers that it relays
	s.Protocols, s.HTTP2 = streamSettings()
	return s
}

// headerBytes returns the size of a request's headers, as HTTP/2 counts it.
func headerBytes(r *http.Request) int {
	size := len(r.Method) + len(r.URL.RequestURI())
	for name, values := range r.Header {
		for _, value := range values {
			size += len(name) + len(value) + headerOverhead
		}
	}
	return size
}

// upgrade returns a connection on which a server awaits HTTP/2. If the server has no room, the error is a *refusal.
func upgrade(ctx context.Context, via *http.Transport, server string) (net.Conn, error) {
	var conn net.Conn
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { conn = got.Conn }})
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+server+readyPath, nil)
	if err != nil {
		return nil, err
	}
	req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {streamsProtocol}}
	resp, err := via.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusSwitchingProtocols {
		return conn, nil // nothing is buffered, because the client speaks first
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, minKept)) // also so that the connection can be reused
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusTooManyRequests {
		return nil, &refusal{resp.Header, body}
	}
	return nil, fmt.Errorf("the server responded to the offer of streams with status %d", resp.StatusCode)
}

// WantsStreams reports whether a request offers to upgrade its connection. A server without room responds with 429.
func WantsStreams(r *http.Request) bool {
	return r.URL.Path == readyPath && r.Header.Get("Upgrade") == streamsProtocol
}

// AcceptStreams takes over the connection of such a request.
func AcceptStreams(w http.ResponseWriter) (net.Conn, error) {
	conn, _, err := http.NewResponseController(w).Hijack() // nothing is buffered: the client waits for the response
	if err != nil {
		return nil, err
	}
	// The first read reports a broken connection.
	_ = conn.SetWriteDeadline(time.Now().Add(connectTimeout))
	_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+streamsProtocol+"\r\n\r\n")
	return conn, nil
}

// shortenProbe sends a readiness probe on a stream as HEAD, whose response takes one frame instead of three. Other requests
// are returned unchanged.
func shortenProbe(r *http.Request) *http.Request {
	if purposeOf(r.Context()) != forProbe || r.URL.Path != readyPath {
		return r
	}
	return withMethod(r, http.MethodHead)
}

// AcceptProbe reverses shortenProbe for the handler of a stream. The HTTP server still omits the body of the response.
func AcceptProbe(r *http.Request) *http.Request {
	if r.Method != http.MethodHead || r.URL.Path != readyPath {
		return r
	}
	return withMethod(r, http.MethodGet)
}

func withMethod(r *http.Request, method string) *http.Request {
	changed := *r
	changed.Method = method
	return &changed
}
