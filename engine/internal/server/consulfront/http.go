// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const (
	// maxKeptBytes is the size of the largest body that can be sent again. Package admission charges a request for that much.
	maxKeptBytes = 1 << 20
	// holdLimit is how long a request waits for a cluster that accepts it.
	holdLimit = time.Minute
)

// textHeld ends a request that no cluster has seen. Clients take it for a refusal by Consul's rate limit.
const textHeld = "rate limit exceeded: writes are paused while the cluster moves between Consul and Holdfast, try again later"

// Handler returns the node's API for the time of the move. own has the node's routes. screen applies the node's restrictions to
// a request, and responds to it unless it returns true. The result must run inside admission, which limits the held requests.
func (f *Front) Handler(own http.Handler, screen func(http.ResponseWriter, *http.Request) bool) http.Handler {
	agent := newForwarder(f.cfg.Agent, f.log)
	others := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case f.situation().over(), isOwn(r.URL.Path):
			own.ServeHTTP(w, r)
		case r.Header.Get(loopHeader) != "":
			request.Fail(w, http.StatusLoopDetected, errLoop.Error())
		case screen(w, r):
			x := &exchange{front: f, own: own, agent: agent, w: w, r: r, arrived: time.Now()}
			x.serve()
		}
	})
	return f.withControl(others, own, agent, screen)
}

// An exchange is one request across all its attempts.
type exchange struct {
	front      *Front
	own, agent http.Handler
	w          http.ResponseWriter
	r          *http.Request
	arrived    time.Time

	kind     kind
	body     []byte // all of it, unless streamed
	streamed bool   // the body is too large to keep, so the request is sent once
	sent     bool
	charged  bool // for a connection to the agent

	refusal *attempt  // the last one, or nil
	heldAt  time.Time // zero until it is held
	pauses  retry.Backoff
}

func (x *exchange) serve() {
	if !x.readBody() {
		return
	}
	x.kind = classify(x.r.Method, x.r.URL.Path, x.body)
	x.pauses = retry.Backoff{Min: 100 * time.Millisecond, Max: 2 * time.Second}
	for {
		via, result := x.try()
		switch {
		case result == answered:
			return
		case result == moved && x.r.Context().Err() == nil:
		case !x.hold(via):
			x.giveUp()
			return
		}
	}
}

// readBody reports false if it has responded.
func (x *exchange) readBody() bool {
	if isSafe(x.r.Method) {
		return true
	}
	var err error
	x.body, err = io.ReadAll(io.LimitReader(x.r.Body, maxKeptBytes+1))
	if err != nil {
		status, text := admission.BodyError(err)
		x.w.Header().Set("Connection", "close")
		request.Fail(x.w, status, text)
		return false
	}
	x.streamed = len(x.body) > maxKeptBytes
	return true
}

// An outcome is how an attempt ends.
type outcome int

const (
	answered outcome = iota // the client has a response
	moved                   // a read or a heartbeat was canceled, because it has another destination
	deferred                // the request had no effect, and has to wait
)

// try sends the request on its present route.
func (x *exchange) try() (route, outcome) {
	via, done := x.front.take(x.kind, x.r)
	defer done()
	switch via.to {
	case held:
		return via, deferred
	case refused:
		renewWriteDeadline(x.w)
		request.Fail(x.w, http.StatusServiceUnavailable, errMissed.Error())
		return via, answered
	case toNode:
		renewWriteDeadline(x.w)
		return via, x.send(via, x.own)
	default:
		// An agent retries a write that the fence has refused, and would apply it over the one that its client has sent since.
		if x.kind == write && x.front.hasAbandoned(x.r.URL.Path) {
			return via, deferred
		}
		if !x.charged && admission.HoldUpstream(x.w) != nil {
			return via, answered
		}
		x.charged = true
		return via, x.send(via, x.agent)
	}
}

func (x *exchange) send(via route, to http.Handler) outcome {
	a := newAttempt(x.w, via.to)
	ctx, cancel := x.contextFor(via)
	defer cancel()
	move := func() {
		if a.abandon() {
			cancel()
		}
	}
	draining := x.front.cfg.Draining
	if isSafe(x.r.Method) || x.kind == heartbeat && !x.streamed {
		defer context.AfterFunc(via.ctx, move)()
	}
	if via.to == toAgent && admission.IsWatch(x.r) && draining.Err() == nil { // the node's own handlers return by themselves
		defer context.AfterFunc(draining, move)()
	}
	run(to, a, x.request(ctx))
	x.sent = true
	if !x.streamed && a.hadNoEffect(x.kind, x.front.situation().phase) {
		x.refusal = &attempt{client: x.w, to: a.to, header: a.header, status: a.status, kept: a.kept}
		return deferred
	}
	if !a.commit() {
		return moved
	}
	if via.to == toAgent && x.kind == agentWrite && a.status == http.StatusOK {
		x.front.copyToken(x.r.URL.Path, x.body)
	}
	return answered
}

// contextFor returns the context of an attempt. An agent keeps trying a write whose client has left, so the node keeps waiting for
// its answer, unless it stops.
func (x *exchange) contextFor(via route) (context.Context, context.CancelFunc) {
	client := x.r.Context()
	if via.to != toAgent || !x.kind.changesData() {
		return context.WithCancel(client)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(client))
	stop := context.AfterFunc(x.front.cfg.Draining, func() { context.AfterFunc(client, cancel) })
	return ctx, func() {
		stop()
		cancel()
	}
}

// run calls a handler. One that aborts an abandoned response must not close the client's connection.
func run(h http.Handler, a *attempt, r *http.Request) {
	defer func() {
		if a.state.Load() != abandoned {
			return
		}
		if v := recover(); v != nil && v != http.ErrAbortHandler { //nolint:errorlint // panic value, compared as net/http does
			panic(v)
		}
	}()
	h.ServeHTTP(a, r)
}

// request returns the request for the next attempt.
func (x *exchange) request(ctx context.Context) *http.Request {
	r := x.r.Clone(ctx)
	switch {
	case x.streamed:
		r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(x.body), x.r.Body))
	case len(x.body) == 0:
		r.Body, r.ContentLength, r.TransferEncoding = http.NoBody, 0, nil
	default:
		r.Body, r.ContentLength, r.TransferEncoding = io.NopCloser(bytes.NewReader(x.body)), int64(len(x.body)), nil
	}
	if wait, ok := x.remainingWait(); ok {
		r.URL.RawQuery = "wait=" + wait.String() + "&" + r.URL.RawQuery // of a repeated parameter, the first applies
	}
	return r
}

// defaultWait is that of a blocking query without ?wait.
const defaultWait = 5 * time.Minute

// remainingWait returns how long a blocking query may still wait, if that differs from what it has requested.
func (x *exchange) remainingWait() (wait time.Duration, ok bool) {
	switch {
	case !admission.IsWatch(x.r):
		return 0, false
	case x.front.cfg.Draining.Err() != nil:
		return time.Millisecond, true
	case !x.sent:
		return 0, false
	}
	wait, err := time.ParseDuration(x.r.URL.Query().Get("wait"))
	if err != nil || wait <= 0 {
		wait = defaultWait
	}
	return max(wait-time.Since(x.arrived), time.Millisecond), true
}

// hold waits until the request has another destination, or may be accepted at the same one. It reports false if it must end.
func (x *exchange) hold(via route) bool {
	if x.heldAt.IsZero() {
		x.heldAt = time.Now()
	}
	var again <-chan time.Time
	if via.to != held {
		again = time.After(x.pauses.Next())
	}
	select {
	case <-via.ctx.Done():
		x.pauses.Reset()
	case <-again:
	case <-time.After(holdLimit - time.Since(x.heldAt)):
		return false
	case <-x.r.Context().Done():
	case <-x.front.cfg.Draining.Done():
		return false
	}
	return x.r.Context().Err() == nil
}

// giveUp responds with the last refusal.
func (x *exchange) giveUp() {
	renewWriteDeadline(x.w)
	if x.refusal != nil {
		x.refusal.commit()
		return
	}
	request.Fail(x.w, http.StatusServiceUnavailable, textHeld)
}
