// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package direct

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/lanes"
)

const (
	// ownConns is how many requests at once have a connection each: a few are
	// answered sooner that way.
	ownConns = 4
	// agreeTime is how long a server may take to agree on lanes, and refusedFor how
	// long one that does not is left alone: it may be replaced by a newer one.
	agreeTime  = 5 * time.Second
	refusedFor = time.Minute
)

// trunk is the connection to a server that many requests share.
type trunk struct {
	carrier *lanes.Trunk // nil before the server has agreed
	tried   time.Time
	busy    int  // lanes that have a request
	refused bool // the server knows of no lanes, has no room for more, or was not reached
}

// laneLocked returns a lane; nil where there is none, or none yet.
func (t *Transport) laneLocked(h *host, req *http.Request, name string) *conn {
	if h.trunk == nil || h.trunk.refused && time.Since(h.trunk.tried) > refusedFor {
		h.trunk = &trunk{tried: time.Now()}
		go t.agree(h.trunk, ask(req), name)
	}
	if h.trunk.carrier == nil {
		return nil
	}
	for c := last(&h.lanes); c != nil; c = last(&h.lanes) {
		if c.stands() {
			h.trunk.busy++
			return c
		}
		_ = c.Close() // the server has closed it, too
	}
	lane, err := h.trunk.carrier.Open()
	if err != nil {
		return nil
	}
	c := newConn(lane, t, name)
	c.trunk = h.trunk
	h.trunk.busy++
	return c
}

// ask is the request for lanes, as the server, or a proxy before it, is asked for other things.
func ask(like *http.Request) *http.Request {
	req := like.Clone(context.Background())
	req.Method, req.Body, req.GetBody, req.ContentLength = http.MethodGet, nil, nil, 0
	req.URL.Path, req.URL.RawPath, req.URL.RawQuery = "/v1/status/leader", "", ""
	req.Header.Set("Connection", lanes.Connection)
	req.Header.Set("Upgrade", lanes.Protocol)
	return req
}

// agree asks the server for lanes over a connection of their own, and serves them until it ends.
func (t *Transport) agree(tr *trunk, req *http.Request, name string) {
	c, most := t.upgrade(req, name)
	t.mu.Lock()
	h := t.hostLocked(name)
	tr.refused = c == nil
	if !tr.refused && h.trunk == tr {
		tr.carrier = lanes.New(c.Conn, most, nil)
	}
	t.watchLocked()
	t.mu.Unlock()
	if c == nil {
		return
	}
	if tr.carrier != nil {
		_ = tr.carrier.Run(c.r) // those who use it see the error
	}
	_ = c.Close() // nobody uses it
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leaveLocked(t.hostLocked(name), tr)
}

// upgrade returns a connection for so many lanes, or nil.
func (t *Transport) upgrade(req *http.Request, name string) (c *conn, most int) {
	ctx, cancel := context.WithTimeout(context.Background(), agreeTime)
	defer cancel()
	c, err := t.connect(ctx, req, name)
	if err != nil {
		return nil, 0
	}
	if err = c.SetDeadline(time.Now().Add(agreeTime)); err == nil {
		var resp *http.Response
		if resp, err = c.ask(req); err == nil && resp.StatusCode == http.StatusSwitchingProtocols {
			most, err = strconv.Atoi(resp.Header.Get(lanes.RoomHeader))
		}
	}
	if err != nil || most <= 0 || c.SetDeadline(time.Time{}) != nil {
		_ = c.Close() // it was for this alone
		return nil, 0
	}
	return c, most
}

// leaveLocked has no further request use a trunk, which ends with those that do.
func (t *Transport) leaveLocked(h *host, tr *trunk) {
	if tr.carrier != nil {
		tr.carrier.Leave()
	}
	if h.trunk != tr {
		return
	}
	for _, c := range h.lanes {
		_ = c.Close() // nobody uses it
	}
	h.trunk, h.lanes = nil, nil
}
