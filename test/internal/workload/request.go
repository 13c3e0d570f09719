// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// outcome is what a client knows about the effect of a request.
type outcome int

const (
	unknown  outcome = iota // it may take effect at any later time, or never
	rejected                // it has no effect
	acknowledged
)

func (o outcome) String() string { return [...]string{"unknown", "rejected", "acknowledged"}[o] }

// op is the record of one request.
type op struct {
	node      string
	call, ret time.Duration
	outcome   outcome
	err       error // nil exactly if acknowledged
}

func (o op) String() string {
	s := fmt.Sprintf("[%.3f to %.3f at %s, %v", o.call.Seconds(), o.ret.Seconds(), o.node, o.outcome)
	if o.err != nil {
		s += ": " + o.err.Error()
	}
	return s + "]"
}

// precedes reports whether o took effect before later was sent.
func (o op) precedes(later op) bool { return o.outcome == acknowledged && o.ret < later.call }

// mayAffect reports whether o can have taken effect before other returned.
func (o op) mayAffect(other op) bool { return o.outcome != rejected && o.call < other.ret }

// responded reports whether an HTTP response arrived, with any status.
func (o op) responded() bool {
	_, status := errors.AsType[*api.Error](o.err)
	return o.err == nil || status
}

const (
	// requestTimeout is longer than the time for which a server retries a request.
	requestTimeout = 15 * time.Second
	// never is a time later than every response.
	never = 1000 * time.Hour
)

// request calls the API. It returns nil for errors that are results, such as a missing key.
type request func(context.Context, *api.Client) error

// send runs a request. An error is a finding unless it is listed in allowedErrors or in the parameter also.
func (e *epoch) send(what string, to *target, do request, also ...allowedError) op {
	return e.sendWithin(requestTimeout, what, to, do, also...)
}

func (e *epoch) sendWithin(timeout time.Duration, what string, to *target, do request, also ...allowedError) op {
	ctx, cancel := context.WithTimeout(e.ctx, timeout)
	defer cancel()
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	o := op{node: to.Name, call: e.now()}
	o.err = do(ctx, to.client)
	o.ret = e.now()
	if err := e.ctx.Err(); err != nil { // the response may reflect a restore or a recovery
		o.err = err
		return o
	}
	var allowed bool
	if o.outcome, allowed = classify(o.err, connected.Load(), also); !allowed {
		e.fail("unexpected error from "+what, o)
	}
	e.cfg.Count("requests " + o.outcome.String())
	if o.err == nil {
		e.cfg.Count("requests acknowledged: " + what)
	}
	return o
}

// ignore returns nil if err is target.
func ignore(err, target error) error {
	if errors.Is(err, target) {
		return nil
	}
	return err
}
