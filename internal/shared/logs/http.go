// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
)

// httpOutput posts each batch as newline-delimited records.
type httpOutput struct {
	HTTP
	client *http.Client
}

func newHTTPOutput(h HTTP) *httpOutput {
	// Use a separate transport, so that its connections close with the sink.
	t := http.DefaultTransport.(*http.Transport).Clone() //nolint:forcetypeassert // documented by net/http
	return &httpOutput{HTTP: h, client: &http.Client{
		Transport: t, Timeout: h.Timeout,
		// A redirect would send the headers, which may be secret, to another server.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// open implements output. It does not connect, because the server may become reachable later.
func (o *httpOutput) open(context.Context) error { return nil }

// write implements output. If a request gets no response, its lines may be duplicated.
func (o *httpOutput) write(ctx context.Context, batch []record) (int, error) {
	var body bytes.Buffer
	for _, r := range batch {
		body.Write(r.line)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, o.Address, &body)
	if err != nil {
		return 0, withoutURL(err)
	}
	req.Header.Set("Content-Type", "application/x-ndjson")
	if o.Format == Text {
		req.Header.Set("Content-Type", "text/plain; charset=utf-8")
	}
	for name, value := range o.Headers {
		req.Header.Set(name, value)
	}
	resp, err := o.client.Do(req)
	if err != nil {
		return 0, withoutURL(err)
	}
	defer func() { _ = resp.Body.Close() }()                      // it was read
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 64*kib)) // drain the body so that the connection is reused
	switch code := resp.StatusCode; {
	case code >= 200 && code < 300:
		return len(batch), nil
	case code == http.StatusRequestTimeout, code == http.StatusTooManyRequests, code >= 500:
		return 0, fmt.Errorf("the server responded with %s", resp.Status)
	default:
		return 0, fmt.Errorf("%w: %s", errRejected, resp.Status)
	}
}

// withoutURL removes the address from the error of a request, because its path or query may contain a token.
func withoutURL(err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return failed.Err
	}
	return err
}

// reopen implements output.
func (o *httpOutput) reopen() {}

// close implements output.
func (o *httpOutput) close() error {
	o.client.CloseIdleConnections()
	return nil
}
