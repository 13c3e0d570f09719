// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// An endpoint is an HTTP API as an application on one machine sees it. It keeps its connections open, and never repeats a
// request that a server may have received.
type endpoint struct {
	t      testing.TB
	url    string
	header http.Header
	client *http.Client
	// unnoticed makes holdfast migrate take the requests for its own.
	unnoticed bool
}

func (m *machine) endpoint(url string, config *tls.Config) *endpoint {
	// Many endpoints serve one request, and Consul accepts only 200 connections from an address.
	transport := &http.Transport{DialContext: m.DialContext, TLSClientConfig: config, IdleConnTimeout: 10 * time.Second}
	m.t.Cleanup(transport.CloseIdleConnections)
	return &endpoint{t: m.t, url: url, header: http.Header{}, client: &http.Client{Transport: transport, Timeout: patience}}
}

// local returns the API at the port of the machine's agent.
func (m *machine) local(token string) *endpoint {
	return m.endpoint("http://127.0.0.1:8500", nil).with("X-Consul-Token", token)
}

func (e *endpoint) with(header, value string) *endpoint {
	e.header.Set(header, value)
	return e
}

// A statusError is a response that reports a failure.
type statusError struct {
	request string
	status  int
	body    string
}

func (e *statusError) Error() string {
	return fmt.Sprintf("%s: %d %.300s", e.request, e.status, strings.TrimSpace(e.body))
}

func isNotFound(err error) bool {
	refusal, ok := errors.AsType[*statusError](err)
	return ok && refusal.status == http.StatusNotFound
}

func (e *endpoint) call(ctx context.Context, method, path, body string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, e.url+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Header = e.header.Clone()
	if e.unnoticed {
		req.URL.RawQuery = strings.TrimPrefix(req.URL.RawQuery+"&"+migrateproto.OwnParameter, "&")
	}
	res, err := e.client.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", method, path, err)
	}
	if res.StatusCode >= http.StatusMultipleChoices {
		return "", &statusError{request: method + " " + path, status: res.StatusCode, body: string(text)}
	}
	if path == "/v1/snapshot" { // it is binary
		return string(text), nil
	}
	return strings.TrimSpace(string(text)), nil
}

// get decodes the response to a GET.
func get[T any](ctx context.Context, e *endpoint, path string) (value T, err error) {
	text, err := e.call(ctx, http.MethodGet, path, "")
	if err != nil {
		return value, err
	}
	err = json.Unmarshal([]byte(text), &value)
	return value, err
}

// must sends a request that must succeed at the first attempt.
func (e *endpoint) must(method, path, body string) string {
	e.t.Helper()
	text, err := e.call(e.t.Context(), method, path, body)
	must(e.t, err)
	return text
}

// await repeats a request until it succeeds.
func (e *endpoint) await(method, path, body string) (text string) {
	e.t.Helper()
	eventually(e.t, func() (err error) {
		text, err = e.call(e.t.Context(), method, path, body)
		return err
	})
	return text
}

// eventually fails the test unless try succeeds in time.
func eventually(t testing.TB, try func() error) {
	t.Helper()
	must(t, wait.Retry(250*time.Millisecond, patience, try))
}

func decode[T any](t testing.TB, text string) (value T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return value
}
