// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// Calls that only the leader can execute travel as HTTP over the server port, so only servers of the cluster can make
// them. Features register the routes. Status 421 means that the server does not lead.

// rpcIdleTimeout is how long an idle connection stays open.
const rpcIdleTimeout = time.Minute

// maxIdleRPCs is how many idle connections stay open. A session renewal that cannot take the shortcut occupies a
// connection for a round trip, and after an election for the duration of a commit.
const maxIdleRPCs = 256

// maxRPCResponse limits the size of a response.
const maxRPCResponse = 1 << 20

// leaderRPC is the client and the server of those calls. The server's goroutines exit when the replica's connections close.
type leaderRPC struct {
	r      *Replica
	server *http.Server
	client *http.Transport
	ln     *peernet.Listener

	shortcutFailed atomic.Pointer[time.Time] // nil if it never has; see shortcut.go
}

func newLeaderRPC(r *Replica) *leaderRPC {
	c := &leaderRPC{r: r, ln: peernet.NewListener(peernet.Addr(r.opts.Address))}
	routes := http.NewServeMux()
	for _, h := range r.hooks.features {
		for pattern, route := range h.Routes {
			routes.HandleFunc(pattern, func(w http.ResponseWriter, req *http.Request) {
				leader := r.leaderInfo.Load().leader
				if leader == nil {
					w.WriteHeader(http.StatusMisdirectedRequest)
					return
				}
				v, err := route(leader, req)
				respond(w, v, err)
			})
		}
	}
	routes.HandleFunc(http.MethodGet+" "+prefixReportPath, func(w http.ResponseWriter, _ *http.Request) {
		report, err := r.prefixReport()
		respond(w, report, err)
	})
	c.server = &http.Server{Handler: routes, ReadHeaderTimeout: peernet.HandshakeTimeout, IdleTimeout: 2 * rpcIdleTimeout, ConnContext: peernet.ConnContext}
	c.client = &http.Transport{IdleConnTimeout: rpcIdleTimeout, MaxIdleConnsPerHost: maxIdleRPCs, DisableCompression: true}
	c.client.DialContext = func(ctx context.Context, _, to string) (net.Conn, error) {
		id, _, err := net.SplitHostPort(to)
		if v := r.leaderInfo.Load(); err == nil && v.ID == id {
			return r.opts.Endpoint.Dial(ctx, peernet.Peer{ID: id, Addr: v.Addr}, peernet.KindHTTP)
		}
		return nil, contract.ErrNotLeader
	}
	return c
}

// run serves until the replica stops.
func (c *leaderRPC) run() {
	defer context.AfterFunc(c.r.ctx, func() { _ = c.ln.Close() })()
	_ = c.server.Serve(c.ln) // returns when the listener is closed
	_ = c.server.Close()
	c.client.CloseIdleConnections()
}

// accept takes ownership of a connection from a peer.
func (c *leaderRPC) accept(conn net.Conn, from string) {
	tracked, ok := c.r.conns.Add(conn)
	if !ok {
		return
	}
	if !c.r.Spawn(func() { c.ln.Offer(tracked, from) }) {
		_ = tracked.Close()
	}
}

// respond writes the result of a route.
func respond(w http.ResponseWriter, v any, err error) {
	switch {
	case errors.Is(err, contract.ErrNotLeader):
		w.WriteHeader(http.StatusMisdirectedRequest)
	case errors.Is(err, contract.ErrNoSession):
		w.WriteHeader(http.StatusNotFound)
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	default:
		_ = json.NewEncoder(w).Encode(v) // a disconnected peer retries
	}
}

// Ask sends one request to a route of the leader, and decodes the response into out.
func (r *Replica) Ask(ctx context.Context, to peernet.Peer, method, path string, out any) error {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+to.ID+path, http.NoBody)
	if err != nil {
		return err
	}
	resp, err := r.rpc.client.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("%w: %w", contract.ErrNotLeader, err)
	}
	defer func() { _ = resp.Body.Close() }() // it was only read
	body := http.MaxBytesReader(nil, resp.Body, maxRPCResponse)
	switch resp.StatusCode {
	case http.StatusOK:
		return json.NewDecoder(body).Decode(out)
	case http.StatusMisdirectedRequest:
		return contract.ErrNotLeader
	case http.StatusNotFound:
		return contract.ErrNoSession
	}
	return fmt.Errorf("the leader, %s, returned %s", to.ID, resp.Status)
}

// AtLeader implements feature.Replica.
func (r *Replica) AtLeader(ctx context.Context, call feature.Call) error {
	if err := r.serving(ctx, contract.Default); err != nil {
		return err
	}
	if v := r.leaderInfo.Load(); v.Addr != "" && !v.Self {
		if link := r.link(v.Peer()); link != nil {
			if done, err := r.rpc.shortcut(ctx, v, link, &call); done {
				return err
			}
		}
	}
	return r.OnLeader(ctx, call.Local, func(ctx context.Context, to peernet.Peer) error {
		return r.Ask(ctx, to, call.Method, call.Path, call.Response)
	})
}

// OnLeader executes an idempotent operation on the leader: local if this server leads, and otherwise remote. Like a write,
// it waits for a leader for up to the retry window.
func (r *Replica) OnLeader(ctx context.Context, local func(feature.Leader) error, remote func(context.Context, peernet.Peer) error) error {
	bound, cancel := context.WithTimeout(ctx, r.opts.RetryWindow)
	defer cancel()
	for tries := 0; ; tries++ {
		v, err := r.leaderInfo.Load(), contract.ErrNotLeader
		switch {
		case v.Ready:
			err = local(v.leader)
		case v.Addr != "" && !v.Self:
			// A paused leader never responds, so the attempt is canceled when it has a successor.
			attempt, done := r.while(bound, func(now *LeaderInfo) bool { return now.Addr == "" || v.sameLeader(now) })
			if err = remote(attempt, peernet.Peer{ID: v.ID, Addr: v.Addr}); err != nil && attempt.Err() != nil {
				err = contract.ErrNotLeader
			}
			done()
		}
		if !errors.Is(err, contract.ErrNotLeader) {
			return err
		}
		select {
		case <-v.Changed:
		case <-time.After(forward.Backoff(tries + 1)):
		case <-r.stopped:
			return contract.ErrStopping
		case <-bound.Done():
			if err := ctx.Err(); err != nil {
				return err
			}
			return contract.ErrNoLeader
		}
	}
}
