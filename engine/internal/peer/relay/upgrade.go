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
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/multiplex"
)

// A client node upgrades one connection to multiplex.Protocol, and sends all requests as streams on it. The upgrade is a header of a
// readiness probe.

const (
	// connectTimeout limits the handshake and the upgrade together. Within it, peernet.HandshakeTimeout limits TCP and TLS.
	// The upgrade may take longer, because abandoning it would waste the handshake of a busy server.
	connectTimeout = 10 * time.Second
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

// upgrade returns a connection and the protocol that its server awaits. If the server has no room, the error is a *refusal.
func upgrade(ctx context.Context, via *http.Transport, server string) (conn net.Conn, protocol string, _ error) {
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { conn = got.Conn }})
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+server+readyPath, nil)
	if err != nil {
		return nil, "", err
	}
	req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {HTTP2Protocol, multiplex.Protocol}} // 0.6.0 reads only the first
	resp, err := via.RoundTrip(req)
	if err != nil {
		return nil, "", err
	}
	if resp.StatusCode == http.StatusSwitchingProtocols {
		return conn, resp.Header.Get("Upgrade"), nil // nothing is buffered, because the client speaks first
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, minKept)) // also so that the connection can be reused
	if err != nil {
		return nil, "", err
	}
	if resp.StatusCode == http.StatusTooManyRequests {
		return nil, "", &refusal{resp.Header, body}
	}
	return nil, "", fmt.Errorf("the server responded to the offer of streams with status %d", resp.StatusCode)
}

// OfferedProtocol returns the best protocol to which a request offers to upgrade its connection, or the empty string. A server without
// room responds to an offer with 429.
func OfferedProtocol(r *http.Request) string {
	for _, protocol := range []string{multiplex.Protocol, HTTP2Protocol} {
		if r.URL.Path == readyPath && slices.Contains(r.Header["Upgrade"], protocol) {
			return protocol
		}
	}
	return ""
}

// AcceptStreams takes over the connection of such a request.
func AcceptStreams(w http.ResponseWriter, protocol string) (net.Conn, error) {
	conn, _, err := http.NewResponseController(w).Hijack() // nothing is buffered: the client waits for the response
	if err != nil {
		return nil, err
	}
	// The first read reports a broken connection.
	_ = conn.SetWriteDeadline(time.Now().Add(connectTimeout))
	_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+protocol+"\r\n\r\n")
	return conn, nil
}
