// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package viewproto

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

const (
	// Path is served only to client nodes, on the server port.
	Path = "/_views"
	// protocol is the value of the Upgrade header. An incompatible change needs another one.
	protocol = "holdfast-views/1"
	// StatusRefused is the response of a server whose whole cluster serves no views at present.
	StatusRefused = http.StatusConflict

	upgradeTimeout = 5 * time.Second
)

// The previous release serves views of keys only to a client node that sends this header. Remove it after the next release.
const versionHeader, version = "Holdfast-Views", "2"

// ErrRefused means that a server responded, and that the client node must relay requests instead of holding views.
var ErrRefused = errors.New("the server does not serve views")

// Dial opens a connection to a server. Canceling ctx does not affect a connection that was returned.
func Dial(ctx context.Context, via http.RoundTripper, server string) (io.ReadWriteCloser, error) {
	ctx, cancel := context.WithTimeout(ctx, upgradeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+server+Path, nil)
	if err != nil {
		return nil, err
	}
	req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {protocol}, versionHeader: {version}}
	resp, err := via.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if conn, ok := resp.Body.(io.ReadWriteCloser); ok && resp.StatusCode == http.StatusSwitchingProtocols {
		return conn, nil
	}
	return nil, failure(resp)
}

// failure returns the error for a response that starts no views, and closes it.
func failure(resp *http.Response) error {
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 200)) // it only explains the status
	if resp.StatusCode == StatusRefused {
		return fmt.Errorf("%w: status %d: %s", ErrRefused, resp.StatusCode, text)
	}
	return fmt.Errorf("status %d: %s", resp.StatusCode, text)
}

// Requested reports whether a request was sent by Dial.
func Requested(r *http.Request) bool {
	return r.URL.Path == Path && r.Header.Get("Upgrade") == protocol
}

// Accept takes over the connection of such a request, and responds with the headers of w. If the connection is not nil, the
// caller must close it, even with an error.
func Accept(w http.ResponseWriter) (net.Conn, error) {
	var b bytes.Buffer
	b.WriteString("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: " + protocol + "\r\n")
	_ = w.Header().Write(&b) // writing to a buffer does not fail
	b.WriteString("\r\n")
	conn, _, err := http.NewResponseController(w).Hijack() // nothing is buffered: the client waits for the response
	if err != nil {
		return nil, err
	}
	_ = conn.SetWriteDeadline(time.Now().Add(upgradeTimeout)) // the write reports a broken connection
	_, err = conn.Write(b.Bytes())
	return conn, err
}
