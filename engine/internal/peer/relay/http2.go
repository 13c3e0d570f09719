// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/multiplex"
)

// The nodes of 0.6.0 know only HTTP/2 for streams. This file exists for the rolling upgrade from that release.

const (
	// HTTP2Protocol is the name of HTTP/2 in the Upgrade header.
	HTTP2Protocol = "holdfast-streams/1"
	// frameBytes is the smallest frame size of HTTP/2. A connection keeps a buffer for its largest frame.
	frameBytes = 16 << 10
	// stuckAfter is how long the other end may accept no byte at all.
	stuckAfter = time.Minute
)

// http2Settings returns what both ends of a connection have in common.
func http2Settings() (*http.Protocols, *http.HTTP2Config) {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true) // package peernet has added TLS below
	return protocols, &http.HTTP2Config{
		MaxConcurrentStreams:          multiplex.MaxStreams,
		MaxReceiveBufferPerStream:     multiplex.Window,
		MaxReceiveBufferPerConnection: multiplex.MaxStreams * multiplex.Window, // so that unread streams can never block the others
		MaxReadFrameSize:              frameBytes,
		MaxEncoderHeaderTableSize:     paddingBytes, // a larger table would replace the padding of status.go by an index
		WriteByteTimeout:              stuckAfter,
	}
}

// NewHTTP2Server is multiplex.NewServer for the connections that were upgraded to HTTP2Protocol.
func NewHTTP2Server(cfg multiplex.ServerConfig) *http.Server {
	s := &http.Server{
		Handler: cfg.Handler, ConnContext: cfg.ConnContext, IdleTimeout: cfg.IdleTimeout, ErrorLog: cfg.ErrorLog,
		ReadHeaderTimeout: connectTimeout, MaxHeaderBytes: multiplex.MaxHeadBytes,
	}
	s.MaxHeaderValueCount = s.MaxHeaderBytes // a client node checks only the size of the headers that it relays
	s.Protocols, s.HTTP2 = http2Settings()
	return s
}

// AcceptProbe turns a readiness probe, which 0.6.0 sends as HEAD, into a GET. The HTTP server still omits the body of the response.
func AcceptProbe(r *http.Request) *http.Request {
	if r.Method != http.MethodHead || r.URL.Path != readyPath {
		return r
	}
	changed := *r
	changed.Method = http.MethodGet
	return &changed
}

// newHTTP2Client is multiplex.NewClient for a connection that was upgraded to HTTP2Protocol.
func newHTTP2Client(ctx context.Context, conn net.Conn, server string) (*http.ClientConn, error) {
	t := &http.Transport{
		DialContext:        func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		DisableCompression: true, IdleConnTimeout: streamTimeouts.Idle,
	}
	t.Protocols, t.HTTP2 = http2Settings()
	t.HTTP2.SendPingTimeout = streamTimeouts.PingAfter
	t.HTTP2.PingTimeout = streamTimeouts.Ping
	// Until the server's settings have arrived, the connection would count as full at 100 streams. They precede any response.
	first, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+server+readyPath, nil)
	if err != nil {
		return nil, err
	}
	client, err := t.NewClientConn(ctx, "http", server)
	if err != nil {
		return nil, err
	}
	resp, err := client.RoundTrip(first)
	if err != nil {
		return nil, err
	}
	_ = resp.Body.Close() // only its arrival matters
	return client, nil
}
