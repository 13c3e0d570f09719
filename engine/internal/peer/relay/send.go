// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const (
	// pause separates two rounds in which no server served a request.
	pause = 100 * time.Millisecond
	// watchAfter is how long a request is in flight before it follows the verdict on its server.
	watchAfter = 500 * time.Millisecond
)

var (
	// errUnknown is returned for a write that may have been applied.
	errUnknown = errors.New(textUnknown)
	// errNoServer is returned when no server responded to a probe.
	errNoServer = errors.New("no server is reachable")
	// errLeft abandons a blocking query of the node itself, which would keep a second link open for minutes.
	errLeft = errors.New("the node has moved to another server")
)

type unservedKey struct{}

// WithUnserved returns the context for a blocking query that has already waited for a server since the given time, which then
// counts against Relay.Window.
func WithUnserved(ctx context.Context, since time.Time) context.Context {
	return context.WithValue(ctx, unservedKey{}, since)
}

// send is tryServers with the metrics of a client node.
func (r *Relay) send(ctx context.Context, req *request) (*http.Response, error) {
	r.Metrics.ConsulCount("client.rpc", 1)
	r.Metrics.ConsulCount("client.rpc.failed", 0)
	resp, err := r.tryServers(ctx, req)
	failed := err != nil || resp.StatusCode >= http.StatusInternalServerError || resp.StatusCode == http.StatusTooManyRequests
	if failed && !errors.Is(err, context.Canceled) {
		r.Metrics.ConsulCount("client.rpc.failed", 1)
	}
	return resp, err
}

// tryServers tries one server after another until one serves the request or the window closes.
func (r *Relay) tryServers(ctx context.Context, req *request) (*http.Response, error) {
	defer req.release()
	req.started = time.Now()
	if since, ok := ctx.Value(unservedKey{}).(time.Time); ok && req.blocking {
		req.served.Store(int64(since.Sub(req.started)))
	}
	var (
		tried     []string // in this round
		declined  []string // servers that responded that they cannot serve it
		uncertain bool     // an attempt may have been applied
		noLeader  bool     // the last server has already waited for a leader
		last      = errNoServer
	)
	for ctx.Err() == nil && r.Context.Err() == nil {
		changed := r.Changed()
		server, h := r.choose(ctx, tried)
		if h == leaderless && !req.stale && !isUrgent(ctx) {
			h = down
		}
		left := r.Window - time.Since(req.started)
		if req.blocking {
			left = r.Window - req.unserved()
		}
		// If the first attempt used up the whole window, one more attempt is still made at a ready server.
		if left <= 0 && (h == down || len(tried) > 1 || len(tried) == 1 && h != ready) {
			break
		}
		if noLeader && (h != ready || len(declined) > 1) {
			break
		}
		if h == down && len(tried) == 0 {
			retry.SleepOrWake(ctx, left, changed)
			continue
		}
		if h == down {
			tried = nil
			retry.Sleep(ctx, pause)
			continue
		}
		a := &attempt{relay: r, req: req, server: server, declined: declined, sent: time.Now()}
		resp, body, err := a.run(ctx)
		if errors.Is(err, errLeft) {
			tried = nil // the node may have returned to one of them
			continue
		}
		received := a.connected.Load()
		noLeader = string(body) == textNoLeader
		if err == nil {
			if !req.repeatable || !unavailable(resp.StatusCode, body) || r.closed(ctx, resp) {
				r.markResponded(server, a.sent)
				if !uncertain || req.final(resp, body) {
					return resp, nil
				}
				_ = resp.Body.Close()
				if resp.StatusCode != http.StatusOK { // the body of a success may contain a secret
					last = fmt.Errorf("%w; the retry was rejected: %.200s", last, body)
				}
				break
			}
			_ = resp.Body.Close()
			declined, received = append(declined, server), !noLeader && resp.Header.Get(notReadyHeader) == ""
			err = fmt.Errorf("status %d: %.200s", resp.StatusCode, body)
		}
		// Clients search errors for "No cluster leader", so that text must not become the reason for an unknown outcome.
		if !uncertain {
			last = fmt.Errorf("server %s: %w", server, err)
		}
		if req.write && received {
			uncertain = true
			req.out.Header = req.out.Header.Clone() // the transport may still read that of the last attempt
			req.out.Header.Set(retryHeader, "1")
		}
		tried = append(tried, server)
		if ctx.Err() == nil && !req.rest.stalled.Load() {
			r.distrust(server)
		}
		if req.streamed || uncertain && !req.repeatable {
			break
		}
	}
	if uncertain {
		return nil, fmt.Errorf("%w: %w: read the data to find out whether it was applied", errUnknown, last)
	}
	return nil, cmp.Or(ctx.Err(), last)
}

// closed reports whether a response shows that the cluster is closed to clients: a migration is pending, or the setup
// is pending and no server is ready.
func (r *Relay) closed(ctx context.Context, resp *http.Response) bool {
	return resp.Header.Get(migrationHeader) != "" || resp.Header.Get(setupHeader) != "" && !r.Ready(ctx)
}

// unavailable reports whether a response is about the server and not the request, so that another server may do better.
func unavailable(status int, body []byte) bool {
	return status == http.StatusServiceUnavailable || status == http.StatusInternalServerError &&
		(string(body) == textNoLeader || bytes.HasPrefix(body, []byte(textUnknown)) || bytes.Contains(body, []byte(textStopping)))
}

// attempt is one transmission of a request.
type attempt struct {
	relay    *Relay
	req      *request
	server   string
	declined []string
	sent     time.Time
	carrier  *Carrier

	connected atomic.Bool // the server may have received the request
	streaming atomic.Bool // the caller has the response, so the request can no longer move
	served    atomic.Bool // the server was working on it at the last verdict
}

// run returns the response and, unless that is a stream, a copy of its body.
func (a *attempt) run(ctx context.Context) (*http.Response, []byte, error) {
	ctx, abandon := context.WithCancelCause(ctx)
	ctx, a.carrier = WithCarrier(ctx)
	unlink := context.AfterFunc(a.relay.Context, func() { abandon(nil) })
	watchdog := time.AfterFunc(watchAfter, func() { abandon(a.watch(ctx)) })
	finish := func() {
		watchdog.Stop()
		a.markServed() // the watchdog would do this too late, after send has decided whether to retry
		unlink()
		abandon(nil)
	}
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { a.connected.Store(true) }})
	resp, err := a.relay.Transport.RoundTrip(a.req.to(traced, a.server))
	if err != nil {
		finish()
		if errors.Is(context.Cause(ctx), errLeft) {
			return nil, nil, errLeft
		}
		if refused := refusalIn(err); refused != nil {
			return refused.response(), refused.body, nil
		}
		return nil, nil, err
	}
	if a.relay.Observe != nil {
		a.relay.Observe(resp.Header)
	}
	rest := resp.Body
	release := func() error {
		defer finish()
		return rest.Close()
	}
	var body []byte
	if a.req.write || resp.StatusCode != http.StatusOK || resp.ContentLength >= 0 {
		if body, err = io.ReadAll(io.LimitReader(rest, a.req.keep(resp.ContentLength))); err != nil {
			_ = release()
			return nil, nil, err
		}
	}
	a.req.kept = len(body)
	a.streaming.Store(true)
	resp.Body = &stream{io.MultiReader(bytes.NewReader(body), rest), a.req, release}
	return resp, body, nil
}

// watch returns why the attempt is to be abandoned, or nil when it is complete. It wakes only for a change or a deadline.
func (a *attempt) watch(ctx context.Context) error {
	defer a.relay.keep(a.server)()
	if a.req.blocking && !a.req.stale && isUrgent(ctx) {
		defer a.relay.require(&a.relay.pings)()
	}
	for ctx.Err() == nil {
		changed := a.relay.Changed()
		wait, err := a.judge(isUrgent(ctx))
		if err != nil {
			return err
		}
		retry.SleepOrWake(ctx, wait, changed)
	}
	return nil
}

// judge returns why the attempt is to be abandoned, or how long that cannot happen without a change of the verdicts.
func (a *attempt) judge(urgent bool) (wait time.Duration, _ error) {
	r, req := a.relay, a.req
	h := r.verdictOf(a.server).health
	waiting := !a.streaming.Load()
	// Without a leader, a server rejects other requests in time, but a blocking query may keep waiting.
	serving := h > leaderless || h == leaderless && (!req.blocking || req.stale || !waiting)
	a.markServed()
	a.served.Store(serving)
	wait = assumedWait
	if !serving {
		wait = r.Window - req.unserved()
	}
	if wait <= 0 {
		return 0, fmt.Errorf("it is %v", h)
	}
	if waiting && !req.traits.Has(routeattr.Archive) {
		wait = min(wait, req.timeout(r.Window)-time.Since(a.sent))
	}
	if wait <= 0 {
		return 0, errors.New("it did not respond in time")
	}
	if h == ready && waiting && req.repeatable && a.carrier.unheard() { // another connection to the server works
		return 0, errUnheard
	}
	if h == ready && waiting && req.blocking && !urgent && r.hasLeft(a.server) {
		return 0, errLeft
	}
	if h == ready {
		return wait, nil
	}
	if !waiting || !req.repeatable { // it cannot move, so only a new verdict on its own server helps
		r.mu.Lock()
		defer r.mu.Unlock()
		r.redialLocked([]string{a.server}, urgent)
		return wait, nil
	}
	// The request's own server is not excluded, because its verdict decides how soon others are tried.
	server, other, pending := r.pick(a.declined, urgent)
	if server != a.server && !pending && (other == ready || h == down && other != down) && !a.streaming.Load() {
		return 0, fmt.Errorf("it is %v", h)
	}
	return wait, nil
}

// markServed counts the request as served for as long as its server has worked on it.
func (a *attempt) markServed() {
	// A server that looks healthy but declines again and again must not keep the window open.
	if a.served.Load() && (!slices.Contains(a.declined, a.server) || time.Since(a.sent) > 2*a.relay.Window) {
		a.req.markServed(a.relay.aliveAt(a.server))
	}
}
