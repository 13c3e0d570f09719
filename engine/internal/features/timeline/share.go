// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package timeline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const (
	// shareTimeout limits an exchange in the background. The first one carries the whole set.
	shareTimeout = 10 * time.Second
	// reuse is how long an exchange also serves later reads. It bounds the load that clients can put on the other servers.
	reuse = 250 * time.Millisecond
)

// shareBackoff is the pause after failed exchanges in the background.
var shareBackoff = retry.Backoff{Min: time.Second, Max: time.Minute}

// A cursor is a revision of the set of one process.
type cursor struct {
	Run      uint64 `json:"run"`
	Revision uint64 `json:"revision"`
}

// A message is the request or the response of an exchange, as JSON. Unknown fields are ignored.
type message struct {
	// Cursor is how far the caller knows the set of the called server: before the exchange, or after it.
	Cursor  cursor    `json:"cursor"`
	Records []*record `json:"records"`
}

// A link is the progress of the exchanges with one server.
type link struct {
	turn chan struct{} // held during an exchange; depth 1; never closed

	// Timeline.mu guards the rest.
	received cursor
	sent     uint64    // the revision of this server's set that the other has
	began    time.Time // of the last exchange
	err      error     // of the last exchange
	failures int
}

func (t *Timeline) linkLocked(server string) *link {
	l := t.mu.links[server]
	if l == nil {
		l = &link{turn: make(chan struct{}, 1)}
		t.mu.links[server] = l
	}
	return l
}

// dueLocked returns the servers that lack news, and forgets those that have left.
func (t *Timeline) dueLocked(now time.Time, peers []Peer) (due []Peer) {
	maps.DeleteFunc(t.mu.links, func(name string, _ *link) bool {
		return !slices.ContainsFunc(peers, func(p Peer) bool { return p.Name == name })
	})
	for _, p := range peers {
		l := t.linkLocked(p.Name)
		waits := l.failures > 0 && now.Sub(l.began) < shareBackoff.Delay(l.failures)
		if p.Reachable && l.sent < t.mu.news && !waits {
			due = append(due, p)
		}
	}
	return due
}

// runSharer sends news to the other servers until Close.
func (t *Timeline) runSharer() {
	for {
		select {
		case <-t.share:
		case <-t.ctx.Done():
			return
		}
		peers := t.cfg.Peers()
		t.mu.Lock()
		due := t.dueLocked(time.Now(), peers)
		t.mu.Unlock()
		ctx, cancel := context.WithTimeout(t.ctx, shareTimeout)
		t.exchangeAll(ctx, due, 0)
		cancel()
	}
}

// Announce sends the changes to the reachable servers, and returns when they have them or ctx is done. A server calls it before
// it exits, because its own disk may be the reason.
func (t *Timeline) Announce(ctx context.Context) {
	t.mu.Lock()
	started := !t.mu.started.IsZero()
	t.mu.Unlock()
	if started {
		t.drain()
		t.exchangeAll(ctx, slices.DeleteFunc(t.cfg.Peers(), func(p Peer) bool { return !p.Reachable }), 0)
	}
}

// exchangeAll exchanges changes with each server, unless that was tried within maxAge. It returns the failures, by name.
func (t *Timeline) exchangeAll(ctx context.Context, peers []Peer, maxAge time.Duration) (missing []api.MissingServer) {
	notBefore := time.Now().Add(-maxAge)
	errs := make([]error, len(peers))
	var wg sync.WaitGroup
	for i, p := range peers {
		wg.Go(func() { errs[i] = t.exchange(ctx, p, maxAge > 0, notBefore) })
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil {
			missing = append(missing, api.MissingServer{Node: peers[i].Name, Error: err.Error()})
		}
	}
	slices.SortFunc(missing, func(a, b api.MissingServer) int { return strings.Compare(a.Node, b.Node) })
	return missing
}

func (t *Timeline) exchange(ctx context.Context, p Peer, mayReuse bool, notBefore time.Time) error {
	t.mu.Lock()
	l := t.linkLocked(p.Name)
	t.mu.Unlock()
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return errNoResponse
	}

	t.mu.Lock()
	if mayReuse && l.began.After(notBefore) {
		defer t.mu.Unlock()
		return l.err
	}
	request, revision := message{Cursor: l.received, Records: t.mu.set.since(l.sent)}, t.mu.set.revision
	l.began = time.Now()
	t.mu.Unlock()

	response, err := t.call(ctx, p, &request)

	t.mu.Lock()
	defer t.mu.Unlock()
	l.err = err
	if err != nil {
		l.failures++
		return err
	}
	upToDate := revision == t.mu.set.revision
	t.mergeLocked(response.Records)
	switch {
	case l.sent > 0 && response.Cursor.Run != l.received.Run: // it has restarted, perhaps without its file
		l.sent = 0
	case upToDate: // the only changes since the request are its own
		l.sent = t.mu.set.revision
	default:
		l.sent = revision
	}
	l.received, l.failures = response.Cursor, 0
	return nil
}

var errNoResponse = errors.New("no response in time")

func (t *Timeline) call(ctx context.Context, p Peer, request *message) (response message, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return response, err
	}
	if body, err = t.cfg.Call(ctx, p.Server, body); err != nil {
		if ctx.Err() != nil {
			err = errNoResponse
		}
		return response, err
	}
	if err := json.Unmarshal(body, &response); err != nil {
		return response, fmt.Errorf("cannot parse the response: %w", err)
	}
	return response, nil
}

// Serve returns the response to another server's request. The caller must have authenticated that server.
func (t *Timeline) Serve(body []byte) ([]byte, error) {
	var request message
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, fmt.Errorf("cannot parse the request: %w", err)
	}
	if request.Cursor.Run != t.run {
		request.Cursor.Revision = 0
	}
	t.drain()
	t.mu.Lock()
	response := message{Records: t.mu.set.since(request.Cursor.Revision)}
	t.mergeLocked(request.Records)
	response.Cursor = cursor{t.run, t.mu.set.revision}
	t.mu.Unlock()
	return json.Marshal(response)
}

func (t *Timeline) mergeLocked(records []*record) {
	for _, r := range records {
		if r != nil {
			t.mu.set.put(*r)
		}
	}
}
