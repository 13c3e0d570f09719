// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// A load is what the abusive client does, with several workers.
type load struct {
	name       string
	workers    int
	clientNode bool
	// backoff is how long a worker pauses after a failed request. It keeps the load generator from using all of the CPU,
	// which the servers share with it.
	backoff time.Duration
	// request sends the n-th request of all workers, and returns its status.
	request func(ctx context.Context, c *cluster, n int) (int, error)
}

var (
	padding = strings.Repeat("x", 500_000)
	filters = []string{
		url.QueryEscape(strings.Repeat(`Node matches "(a{1000})" or `, 800) + `Node == "n"`),
		url.QueryEscape(strings.Repeat("(", 9000) + `Node == "n"` + strings.Repeat(")", 9000)),
	}
)

var loads = []load{
	{"keys", 16, false, 10 * time.Millisecond, put(func(n int) (string, string) { return fmt.Sprint("/v1/kv/flood/", n), padding[:10_000] })},
	{"sessions", 16, false, 10 * time.Millisecond, put(func(int) (string, string) {
		return "/v1/session/create", `{"NodeChecks": [], "Name": "` + padding[:1000] + `"}`
	})},
	{"services", 16, false, 10 * time.Millisecond, put(func(n int) (string, string) {
		return "/v1/catalog/register", fmt.Sprintf(`{"Node": "n%d.flood", "Address": "192.0.2.1", "Service": {"Service": "s%d", "Tags": [%q]}}`, n/100, n, padding[:1000])
	})},
	{"large", 64, false, 10 * time.Millisecond, put(func(int) (string, string) { return "/v1/kv/flood", padding })},
	{"unfinished", 3 * 1100, false, time.Second, unfinished},
	{"watches", 3000, true, time.Second, func(ctx context.Context, c *cluster, _ int) (int, error) {
		status, _, err := c.flooder.send(ctx, http.MethodGet, c.address(servers)+"/v1/catalog/services?index=999999999", "")
		return status, err
	}},
	{"expressions", 16, false, 10 * time.Millisecond, func(ctx context.Context, c *cluster, n int) (int, error) {
		status, _, err := c.flooder.send(ctx, http.MethodGet, c.address(n%servers)+"/v1/catalog/nodes?filter="+filters[n%len(filters)], "")
		return status, err
	}},
}

func loadNames() (names []string) {
	for _, l := range loads {
		names = append(names, l.name)
	}
	return names
}

// put returns a request that writes to the servers in turn.
func put(next func(n int) (path, body string)) func(context.Context, *cluster, int) (int, error) {
	return func(ctx context.Context, c *cluster, n int) (int, error) {
		path, body := next(n)
		status, _, err := c.flooder.send(ctx, http.MethodPut, c.address(n%servers)+path, body)
		return status, err
	}
}

// unfinished sends, without a token, a request that lacks the end of its headers or of its body.
func unfinished(ctx context.Context, c *cluster, n int) (int, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", c.address(n%servers))
	if err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }() // nothing is pending
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	rest := []string{"Content-Length: 5\r\n\r\n1234", "Content-Length: 500000\r\n\r\n1234", "Content-", "Content-Length: 5000\r\n\r\n1234"}
	if _, err := fmt.Fprint(conn, "PUT /v1/kv/flood HTTP/1.1\r\nHost: localhost\r\n", rest[n%len(rest)]); err != nil {
		return 0, err
	}
	resp, err := http.ReadResponse(bufio.NewReaderSize(conn, 512), nil)
	if err != nil {
		return 0, err
	}
	return resp.StatusCode, resp.Body.Close()
}
