// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs && long

package fault

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
)

// carelessConnections is how many connections a careless client opens.
const carelessConnections = 600

// A habit is what a careless client does with each of its connections.
type habit struct {
	name    string
	request string // is sent to the API; without one, the connection goes to the server port and stays silent
	reads   bool
}

func carelessHabits() []habit {
	const host = " HTTP/1.1\r\nHost: localhost\r\n"
	var headers strings.Builder
	for i := range 6000 {
		fmt.Fprintf(&headers, "X%x:1\r\n", i)
	}
	return []habit{
		{"large blocking queries", "GET /v1/catalog/services?index=999999999" + host + headers.String() + "\r\n", true},
		{"unread responses", strings.Repeat("GET /_status/stores"+host+"\r\n", 16), false},
		{"unfinished requests", "PUT /v1/txn" + host + "Content-Length: 500000\r\n\r\n" + strings.Repeat(" ", 100_000), true},
		{"silent connections", "", false},
	}
}

// overload has a client without a token occupy the node for a few seconds. It changes no data, and excuses nothing: the
// workload's guarantees hold meanwhile, and the node must not exit.
func (e *engine) overload(ctx context.Context, rnd *rand.Rand) {
	h := chance.Pick(rnd, carelessHabits()...)
	e.in.Note("%s: a careless client sends %s", e.name, h.name)
	ctx, cancel := context.WithTimeout(ctx, 4*time.Second+chance.UpTo(rnd, 6*time.Second))
	defer cancel()
	var wg sync.WaitGroup
	for i := 0; i < carelessConnections && ctx.Err() == nil; i++ {
		wg.Go(func() { e.occupy(ctx, h) })
		sleepUnlessDone(ctx, 4*time.Millisecond) // leaves CPU time for the nodes
	}
	wg.Wait()
}

// occupy holds one connection until ctx is done or the node responds. Errors are expected, because other faults overlap.
func (e *engine) occupy(ctx context.Context, h habit) {
	dial, port := new(net.Dialer).DialContext, "8501"
	if e.namespace != nil {
		dial = e.namespace.DialContext
	}
	if h.request == "" {
		port = "8300"
	}
	raw, err := dial(ctx, "tcp", net.JoinHostPort(e.host, port))
	if err != nil {
		return
	}
	defer func() { _ = raw.Close() }()
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	config := e.in.tls.Clone()
	config.ServerName = e.host
	conn := tls.Client(raw, config) // the first write starts the handshake
	if h.request != "" {
		if _, err := io.WriteString(conn, h.request); err != nil {
			return
		}
	}
	e.in.Count("connections of careless clients")
	if !h.reads {
		<-ctx.Done()
	} else if resp, err := http.ReadResponse(bufio.NewReader(conn), nil); err == nil && resp.StatusCode == http.StatusTooManyRequests {
		e.in.Count("refusals of careless clients")
	}
}
