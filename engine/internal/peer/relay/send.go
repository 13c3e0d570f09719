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
	// watchInterval is how often the health of a server with requests in flight is checked.
	watchInterval = 500 * time.Millisecond
)

var (
	// errUnknown is returned for a write that may have been applied.
	errUnknown = errors.New(textUnknown)
	// errNoServer is returned when no server responded to a probe.
	errNoServer = errors.New("no server is reachable")
)

type unservedKey struct{}

// WithUnserved returns the context for a blocking query that has already waited for a server since the given time, which then
// counts against Relay.Window.
func WithUnserved(ctx context.Context, since time.Time) context.Context {
	return context.WithValue(ctx, unservedKey{}, since)
}

// send tries one server after another until one serves the request or the window closes.
func (r *Relay) send(ctx context.Context, req *request) (*http.Response, error) {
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
		server, h := r.choose(ctx, tried)
		expired := time.Since(req.started) >= r.Window
		if req.blocking {
			expired = req.unserved() >= r.Window
		}
		// If the first attempt used up the whole window, one more attempt is still made at a ready server.
		if expired && (h == down || len(tried) > 1 || len(tried) == 1 && h != ready) {
			break
		}
		if noLeader && (h != ready || len(declined) > 1) {
			break
		}
		if h == down {
			tried = nil
			retry.Sleep(ctx, pause)
			continue
		}
		a := &attempt{relay: r, req: req, server: server, declined: declined}
		resp, body, err := a.run(ctx)
		received := a.connected.Load()
		noLeader = string(body) == textNoLeader
		if err == nil {
			if !req.repeatable || !unavailable(resp.StatusCode, body) || r.closed(ctx, resp) {
				r.markResponded(server)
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
			req.out.Header.Set(retryHeader, "1")
		}
		tried = append(tried, server)
		if ctx.Err() == nil {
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

	connected atomic.Bool             // the server may have received the request
	streaming atomic.Bool             // the caller has the response, so the request can no longer move
	monitor   atomic.Pointer[monitor] // the last one on which it waited, or nil
}

// run returns the response and, unless that is a stream, a copy of its body.
func (a *attempt) run(ctx context.Context) (*http.Response, []byte, error) {
	ctx, abandon := context.WithCancelCause(ctx)
	unlink := context.AfterFunc(a.relay.Context, func() { abandon(nil) })
	watchdog := time.AfterFunc(watchInterval, func() { abandon(a.watch(ctx)) })
	finish := func() {
		watchdog.Stop()
		a.markMonitored() // the watchdog would do this too late, after send has decided whether to retry
		unlink()
		abandon(nil)
	}
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { a.connected.Store(true) }})
	resp, err := a.relay.Transport.RoundTrip(a.req.to(traced, a.server))
	if err != nil {
		finish()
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

// watch returns why the attempt is to be abandoned, or nil when it is complete.
func (a *attempt) watch(ctx context.Context) error {
	r, req, sent := a.relay, a.req, time.Now()
	for ctx.Err() == nil && r.Context.Err() == nil {
		h := r.probed(ctx, a.server).health
		waiting := !a.streaming.Load()
		// Without a leader, a server rejects other requests in time, but older versions never end a blocking query.
		serving := h > leaderless || h == leaderless && (!req.blocking || req.stale || !waiting)
		// A server that looks healthy but declines again and again must not keep the window open.
		served := serving && (!slices.Contains(a.declined, a.server) || time.Since(sent) > 2*r.Window)
		var deadline time.Time
		if waiting && !req.traits.Has(routeattr.Archive) {
			deadline = sent.Add(req.timeout(r.Window))
		}
		switch {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // the attempt is complete
		case !serving && req.unserved() >= r.Window:
			return fmt.Errorf("it is %v", h)
		case !deadline.IsZero() && !time.Now().Before(deadline):
			return errors.New("it did not respond in time")
		case served:
			req.markServed(time.Now())
		}
		if h != ready && waiting && req.repeatable {
			_, other := r.choose(ctx, append([]string{a.server}, a.declined...))
			if (other == ready || h == down && other != down) && !a.streaming.Load() {
				return fmt.Errorf("it is %v", h)
			}
		}
		if h == ready && served {
			a.waitWhileReady(ctx, deadline)
		} else {
			retry.Sleep(ctx, watchInterval)
		}
	}
	return nil
}

// waitWhileReady returns when the server is no longer ready, when ctx is canceled, or at the deadline unless that is zero.
func (a *attempt) waitWhileReady(ctx context.Context, deadline time.Time) {
	m, leave := a.relay.joinMonitor(a.server)
	defer leave()
	a.monitor.Store(m)
	var expired <-chan time.Time
	if !deadline.IsZero() {
		expired = time.After(time.Until(deadline))
	}
	select {
	case <-m.done:
	case <-expired:
	case <-ctx.Done():
	}
	a.markMonitored()
}

// markMonitored counts the request as served for as long as the monitor found its server ready.
func (a *attempt) markMonitored() {
	if m := a.monitor.Load(); m != nil {
		if at := m.readyAt.Load(); at != nil {
			a.req.markServed(*at)
		}
	}
}
