// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

const (
	// maxBuffered is the largest body that a node reads into memory. It is assumed for a body of unknown length.
	maxBuffered = 1 << 20
	// A body is held as it arrived and as a command. A query is held as parameters and as a parsed filter.
	bodyFactor, queryFactor = 2, 16
)

// An Identify function returns the client of a request, and whether that is a client node acting for itself. Unless confirm
// is set it does not wait, so it may not recognize a token that is new to a client node.
type Identify func(r *http.Request, confirm bool) (client budget.Client, node bool)

// Handler applies the limits before next sees a request. The server must set ReadTimeout to BodyTimeout.
func (c *Controller) Handler(next http.Handler, traitsOf routeattr.Lookup, identify Identify) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, traits := ConnOf(r.Context()), traitsOf(r.URL.Path)
		r = c.paceBody(w, r, traits)
		if conn == nil {
			conn = &Conn{}
		}
		x := &conn.exchange
		*x = exchange{ResponseWriter: w, controller: c, conn: conn, r: r, identify: identify}
		defer x.end()

		watch := IsWatch(r)
		x.held.Bytes = requestCost(r, conn.head, watch)
		x.operator = traits.Has(routeattr.Unlimited) && !watch && x.held.Bytes <= operatorBytes
		rates := c.rates.rulesFor(r, traits)
		node := x.resolve(watch || rates.limitsEachClient(r) || (conn.Excess() != nil && !x.operator))
		if watch {
			ctx, cancel := context.WithCancel(r.Context())
			defer cancel()
			conn.interrupt.Store(&cancel)
			r = r.WithContext(ctx)
		}
		refusal := x.admit(watch)
		if refusal != nil {
			x.refuse(refusal)
			return
		}
		conn.holding.Load().CountRequest()
		c.writes.note(r)
		if refusal := c.limitRate(rates, r, x.client, node || traits.Has(routeattr.Renewal)); refusal != nil {
			refusal.Respond(x)
			return
		}
		next.ServeHTTP(x, x.startWork(r, traits))
		x.start() // an evicted query may have returned without a response, which would be status 200
	})
}

// requestCost returns the memory that a request holds until it has a response. head is that of its headers.
func requestCost(r *http.Request, head int64, watch bool) int64 {
	cost := head + queryFactor*int64(len(r.URL.RawQuery))
	switch {
	case watch:
		return cost + watchBytes
	case r.Method == http.MethodGet:
		return cost
	case r.ContentLength < 0:
		return cost + bodyFactor*maxBuffered
	}
	return cost + bodyFactor*min(r.ContentLength, maxBuffered)
}

// paceBody returns the request with a timeout for each part of its body, if that is a snapshot.
func (c *Controller) paceBody(w http.ResponseWriter, r *http.Request, traits routeattr.Set) *http.Request {
	if r.ContentLength == 0 || !traits.Has(routeattr.Archive) {
		return r
	}
	r = r.WithContext(r.Context()) // a copy: net/http inspects the original body
	r.Body = &pacedBody{ReadCloser: r.Body, setDeadline: http.NewResponseController(w).SetReadDeadline, timeout: c.limits.BodyTimeout}
	return r
}

// IsWatch reports whether a request is charged as a blocking query.
func IsWatch(r *http.Request) bool { return r.Method == http.MethodGet && blocking(r) }

// blocking reports whether a read may wait for a change.
func blocking(r *http.Request) bool {
	if raw := r.URL.RawQuery; !strings.Contains(raw, "index") && !strings.Contains(raw, "hash") &&
		!strings.Contains(raw, "since") && !strings.Contains(raw, "%") {
		return false // without parsing the query
	}
	query := r.URL.Query()
	positive := func(name string) bool { return strings.TrimLeft(query.Get(name), "0") != "" }
	return positive("index") || query.Get("hash") != "" || positive("since") && query.Has("wait")
}

// BodyError returns the response to an error of reading a request's body.
func BodyError(err error) (status int, text string) {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return http.StatusRequestTimeout, "the request body did not arrive in time. Send it faster, or raise limits.http_body_timeout"
	}
	return http.StatusBadRequest, fmt.Sprintf("the request body could not be read: %v", err)
}

// The limits that are answered with status 429.
const (
	MaxConns          budget.Limit = "http_max_conns"
	MaxConnsPerClient budget.Limit = "http_max_conns_per_client"
	Transactions      budget.Limit = "transactions"
	WriteQueue        budget.Limit = "write_queue"
	ReadRate          budget.Limit = "read_rate"
	WriteRate         budget.Limit = "write_rate"
	ClientReadRate    budget.Limit = "client_read_rate"
	ClientWriteRate   budget.Limit = "client_write_rate"
)
