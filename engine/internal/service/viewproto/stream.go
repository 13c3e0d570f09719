// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package viewproto

import (
	"context"
	"io"
	"net/http"
	"time"
)

// StreamPath is served only on the streams of client nodes. The body of the request has the requests of this protocol, and that of
// the response has the updates.
const StreamPath = "/_link/views"

// Open is Dial for a server that shares one connection between views and other requests. Canceling ctx closes the stream.
func Open(ctx context.Context, via http.RoundTripper, server string) (_ io.ReadWriteCloser, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		if err != nil {
			cancel()
		}
	}()
	defer time.AfterFunc(upgradeTimeout, cancel).Stop()
	body, requests := io.Pipe()
	context.AfterFunc(ctx, func() { _ = requests.CloseWithError(ctx.Err()) }) // HTTP/2, which 0.6.0 needs, ignores ctx while it waits for the body
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+server+StreamPath, body)
	if err != nil {
		return nil, err
	}
	req.Header.Set(versionHeader, version)
	resp, err := via.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, failure(resp)
	}
	return stream{resp.Body, requests, cancel}, nil
}

type stream struct {
	io.ReadCloser
	io.Writer
	cancel context.CancelFunc
}

// Close implements io.Closer.
func (s stream) Close() error {
	s.cancel()
	return s.ReadCloser.Close()
}
