// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
)

// What servers ask each other beside reads, writes and raft goes over connections that carry HTTP, so that a new question
// is a pattern here, and may be answered by a stream. Nobody but a server of the cluster gets that far (mux.go).
//
//	PUT /sessions/{id}/renew    200 and the session; 404 where there is none
//	GET /members?after=INDEX    200 and contract.Members, when they have another index; also node_id, version and locality of who asks
//
// 421 says that another server leads.

// carrierIdle is how long a connection is kept that nobody uses.
const carrierIdle = time.Minute

// maxCarried bounds a question's answer, where it is no stream.
const maxCarried = 1 << 20

// carrier asks other servers of a partition, and answers them.
//
// Goroutines: the server's, which end when the partition's connections are closed.
type carrier struct {
	p      *partition
	server *http.Server
	client *http.Transport
	ln     *peernet.Listener
}

func newCarrier(p *partition) *carrier {
	c := &carrier{p: p, ln: peernet.NewListener(peernet.Addr(p.self.Address))}
	questions := http.NewServeMux()
	questions.HandleFunc("PUT /sessions/{id}/renew", func(w http.ResponseWriter, r *http.Request) {
		s, err := p.keeper.renew(r.PathValue("id"))
		carried(w, s, err)
	})
	questions.HandleFunc("GET /members", func(w http.ResponseWriter, r *http.Request) {
		node := peernet.Caller(r.Context())
		after, _ := strconv.ParseUint(r.FormValue("after"), 10, 64) // 0 waits for nothing
		m, err := p.roster.answer(r.Context(), node, caller{r.FormValue("node_id"), r.FormValue("version"), r.FormValue("locality")}, after)
		carried(w, m, err)
	})
	c.server = &http.Server{Handler: questions, ReadHeaderTimeout: peernet.HandshakeTimeout, IdleTimeout: 2 * carrierIdle, ConnContext: peernet.ConnContext}
	c.client = &http.Transport{IdleConnTimeout: carrierIdle, DisableCompression: true, DialContext: func(ctx context.Context, _, to string) (net.Conn, error) {
		id, _, err := net.SplitHostPort(to)
		if v := p.view.Load(); err == nil && v.id == id {
			return p.net.Dial(ctx, peernet.Peer{ID: id, Addr: v.addr}, peernet.KindHTTP)
		}
		return nil, contract.ErrNotLeader
	}}
	return c
}

// run answers until the partition stops.
func (c *carrier) run() {
	defer context.AfterFunc(c.p.ctx, func() { _ = c.ln.Close() })()
	_ = c.server.Serve(c.ln) // returns when the listener is closed
	_ = c.server.Close()
	c.client.CloseIdleConnections()
}

// take takes a connection that a peer made.
func (c *carrier) take(conn net.Conn, from string) {
	tracked, ok := c.p.conns.Add(conn)
	if !ok {
		return
	}
	if !c.p.spawn(func() { c.ln.Offer(tracked, from) }) {
		_ = tracked.Close()
	}
}

// carried answers a question.
func carried(w http.ResponseWriter, v any, err error) {
	switch {
	case errors.Is(err, contract.ErrNotLeader):
		w.WriteHeader(http.StatusMisdirectedRequest)
	case errors.Is(err, contract.ErrNoSession):
		w.WriteHeader(http.StatusNotFound)
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	default:
		_ = json.NewEncoder(w).Encode(v) // a peer that left asks again
	}
}

// ask asks the leader, and reads its answer into out.
func (c *carrier) ask(ctx context.Context, to peernet.Peer, method, path string, out any) error {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+to.ID+path, http.NoBody)
	if err != nil {
		return err
	}
	resp, err := c.client.RoundTrip(r)
	if err != nil {
		return fmt.Errorf("%w: %w", contract.ErrNotLeader, err)
	}
	defer func() { _ = resp.Body.Close() }() // it was only read
	body := http.MaxBytesReader(nil, resp.Body, maxCarried)
	switch resp.StatusCode {
	case http.StatusOK:
		return json.NewDecoder(body).Decode(out)
	case http.StatusMisdirectedRequest:
		return contract.ErrNotLeader
	case http.StatusNotFound:
		return contract.ErrNoSession
	}
	return fmt.Errorf("the leader, %s, answers %s", to.ID, resp.Status)
}

// untilNewLeader returns a context that is canceled when the leader of v has a successor: a paused leader never responds.
func (p *partition) untilNewLeader(ctx context.Context, v *leaderView) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for now := v; now.addr == "" || v.sameLeader(now); now = p.view.Load() {
			select {
			case <-now.changed:
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, cancel
}

// atLeader does what only the leader can do, and may be done twice: here, or there. While nobody leads it waits, as
// writes do.
func (p *partition) atLeader(ctx context.Context, window time.Duration, here func() error, there func(context.Context, peernet.Peer) error) error {
	bound, cancel := context.WithTimeout(ctx, window)
	defer cancel()
	for tries := 0; ; tries++ {
		v, err := p.view.Load(), contract.ErrNotLeader
		switch {
		case v.self:
			err = here()
		case v.addr != "":
			attempt, done := p.untilNewLeader(bound, v)
			if err = there(attempt, peernet.Peer{ID: v.id, Addr: v.addr}); err != nil && attempt.Err() != nil {
				err = contract.ErrNotLeader
			}
			done()
		}
		if !errors.Is(err, contract.ErrNotLeader) {
			return err
		}
		select {
		case <-v.changed:
		case <-time.After(forward.Backoff(tries + 1)):
		case <-p.stopped:
			return contract.ErrStopping
		case <-bound.Done():
			if err := ctx.Err(); err != nil {
				return err
			}
			return contract.ErrNoLeader
		}
	}
}
