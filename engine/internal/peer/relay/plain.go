// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/keyedsem"
)

const (
	// Twice maxHandshakes is below the number that a server admits with 1,024 file descriptors.
	maxHandshakes = 32
	maxIdleConns  = 256
	// maxIdleProbes allows for an offer of streams during a probe.
	maxIdleProbes = 2
	idleTimeout   = time.Minute
)

// A purpose tells a Transport that a request must not share a connection with the others.
type purpose int

const (
	// forProbe applies only without streams. Another request would take the connection between two probes, so each would need
	// a handshake, and a server that is busy with handshakes would count as down.
	forProbe purpose = iota + 1
	// forArchive always applies, because a stream carries only multiplex.Window per round trip.
	forArchive
)

type purposeKey struct{}

func withPurpose(ctx context.Context, p purpose) context.Context {
	return context.WithValue(ctx, purposeKey{}, p)
}

func purposeOf(ctx context.Context) purpose {
	p, _ := ctx.Value(purposeKey{}).(purpose)
	return p
}

// A plainTransport sends requests over HTTP/1.1, where each occupies a connection.
type plainTransport struct {
	dial             func(ctx context.Context, address string) (net.Conn, error)
	requests, probes *http.Transport
	byClient         keyedsem.Queues[clientQueue]
	byServer         keyedsem.Queues[string]
}

type clientQueue struct {
	server string
	client budget.Client // the zero value for the node's own requests
}

// A waiter is a request that may need a new connection.
type waiter struct {
	req   *http.Request
	queue clientQueue
}

type waiterKey struct{}

func newPlainTransport(dial func(ctx context.Context, address string) (net.Conn, error)) *plainTransport {
	t := &plainTransport{dial: dial}
	pool := func(idle int) *http.Transport {
		return &http.Transport{DialContext: t.dialInTurn, DisableCompression: true, IdleConnTimeout: idleTimeout, MaxIdleConnsPerHost: idle}
	}
	t.requests = pool(maxIdleConns)
	t.probes = pool(maxIdleProbes)
	return t
}

// RoundTrip implements http.RoundTripper.
func (t *plainTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	if purposeOf(ctx) == forProbe {
		return t.probes.RoundTrip(req)
	}
	queue := clientQueue{server: req.URL.Host}
	if account := admission.ConnOf(ctx); account != nil {
		queue.client = account.Client().Group() // more hosts must not give a token more turns
	}
	return t.requests.RoundTrip(req.WithContext(context.WithValue(ctx, waiterKey{}, waiter{req, queue})))
}

// dialInTurn lets requests take turns, whose bursts would fill a server's queue of handshakes until all of them time out.
// Probes take none. A client's backlog waits outside the shared queue.
func (t *plainTransport) dialInTurn(ctx context.Context, _, server string) (net.Conn, error) {
	w, ok := ctx.Value(waiterKey{}).(waiter)
	if !ok {
		return t.dial(ctx, server)
	}
	// Unlike ctx, the request's context is canceled when the request ends.
	leaveOwn, err := t.byClient.Take(w.req.Context(), w.queue, maxHandshakes)
	if err != nil {
		return nil, err
	}
	defer leaveOwn()
	leaveShared, err := t.byServer.Take(w.req.Context(), w.queue.server, maxHandshakes)
	if err != nil {
		return nil, err
	}
	defer leaveShared()
	return t.dial(ctx, server)
}
