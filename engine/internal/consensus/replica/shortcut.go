// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"runtime/debug"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
)

// The calls of features, such as session renewals, first try the forwarding connection, where concurrent calls share their
// system calls. That is only a shortcut: the calls are idempotent, and are repeated over HTTP (rpc.go) unless they get
// their result promptly. So a backlog of writes on that connection cannot make a session expire.

const (
	// shortcutTimeout is how long a call waits for its result on the forwarding connection.
	shortcutTimeout = 250 * time.Millisecond
	// shortcutPause is how long calls avoid that connection after it was too slow, or after the leader refused one.
	shortcutPause = 10 * time.Second
)

// shortcut sends a call over the link to the leader of v. Unless done is true, the call must be repeated.
func (c *leaderRPC) shortcut(ctx context.Context, v *LeaderInfo, link *forward.Link, call *feature.Call) (done bool, err error) {
	if at := c.shortcutFailed.Load(); at != nil && time.Since(*at) < shortcutPause {
		return false, nil
	}
	sent := c.r.calls.Route(call.Method, call.Path, shortcutTimeout)
	id, err := link.Send(sent)
	if err != nil {
		sent.Release()
		return false, nil //nolint:nilerr // the caller repeats the call
	}
	select {
	case <-sent.Done:
		defer sent.Release()
		switch status, body := sent.Reply.Response(); {
		case status == http.StatusOK:
			return true, json.Unmarshal(body, call.Response)
		case status == http.StatusNotFound:
			return true, contract.ErrNoSession
		case sent.Reply.Outcome == forward.Refused:
			c.shortcutFailed.Store(new(time.Now()))
		}
		return false, nil
	case <-sent.Deadline.C:
		c.shortcutFailed.Store(new(time.Now()))
	case <-v.Changed:
	case <-ctx.Done():
	}
	err = c.r.cancelAttempt(sent, &attempt{link: link, id: id}, ctx.Err())
	return err != nil, err
}

// serveShortcut serves a route call. A route may block, so it does not run on the connection's goroutine.
func (c *leaderRPC) serveShortcut(method, path string, to forward.Sink) {
	if !c.r.Spawn(func() {
		ctx, cancel := context.WithTimeout(c.r.ctx, shortcutTimeout)
		defer cancel()
		req, err := http.NewRequestWithContext(ctx, method, path, http.NoBody)
		if err != nil {
			to.Send(&forward.Reply{Outcome: forward.Refused, Text: "cannot parse the call"})
			return
		}
		to.Send(c.route(req))
	}) {
		to.Send(&forward.Reply{Outcome: forward.NotLeader})
	}
}

// route runs a route. As in net/http, a panic fails only its own call.
func (c *leaderRPC) route(req *http.Request) (reply *forward.Reply) {
	defer func() {
		if v := recover(); v != nil {
			// The path is omitted, because it may contain the ID of a session.
			c.r.log.Error("a forwarded call panicked", "route", req.Pattern, "panic", v, "stack", string(debug.Stack()))
			reply = forward.RouteReply(http.StatusInternalServerError, nil)
		}
	}()
	w := &recorder{header: http.Header{}, status: http.StatusOK}
	c.server.Handler.ServeHTTP(w, req)
	return forward.RouteReply(w.status, w.Bytes())
}

// A recorder is an http.ResponseWriter that keeps the response in memory.
type recorder struct {
	bytes.Buffer
	header http.Header
	status int
}

func (w *recorder) Header() http.Header    { return w.header }
func (w *recorder) WriteHeader(status int) { w.status = status }
