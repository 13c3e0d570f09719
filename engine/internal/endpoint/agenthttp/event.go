// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agenthttp

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

type eventResponse struct {
	ID, Name                             string
	Payload                              []byte
	NodeFilter, ServiceFilter, TagFilter string
	Version                              int
	LTime                                uint64
}

func responseOf(e *gossip.Event) eventResponse {
	return eventResponse{e.ID, e.Name, e.Payload, e.NodeFilter, e.ServiceFilter, e.TagFilter, e.Version, e.LTime}
}

// FireEvent is PUT /v1/event/fire/NAME; the body is the payload.
func (e *Endpoints) FireEvent(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	pool := e.node.Pool()
	switch {
	case pool == nil:
		return e.node.NoPool()
	case p.Rest == "":
		return request.BadRequest("Missing name")
	}
	payload, err := request.ReadBody(w, r, gossip.MaxEvent)
	if err != nil {
		return request.Error(http.StatusInternalServerError, fmt.Sprintf("user event exceeds configured limit of %d bytes before encoding", gossip.MaxEvent))
	}
	event := gossip.Event{Name: p.Rest, NodeFilter: p.Node, ServiceFilter: p.Service, TagFilter: strings.Join(p.Tags, "|")}
	if len(payload) > 0 {
		event.Payload = payload
	}
	event, err = pool.Fire(event)
	if err != nil {
		return request.Error(http.StatusInternalServerError, err.Error())
	}
	return request.WriteJSON(w, responseOf(&event), p.Pretty)
}

// eventFeed is a view of the events with a given name, or of all events, filtered by the caller's permissions.
type eventFeed struct {
	guard *authz.Guard
	pool  func() *gossip.Pool // returns nil until a client node has joined
	name  string
}

// joinPoll is how often a blocking query checks whether its node has joined the gossip.
const joinPoll = time.Second

// events returns the events that the node has received, and a channel that is closed when they may have changed.
func (feed eventFeed) events() ([]gossip.Event, <-chan struct{}) {
	if pool := feed.pool(); pool != nil {
		return pool.Events()
	}
	later := make(chan struct{})
	time.AfterFunc(joinPoll, func() { close(later) })
	return nil, later
}

// list returns the events and the index of the newest. Without events the index is 1, so that a client can block on it
// for the first event.
func (feed eventFeed) list(ctx context.Context) (all []eventResponse, index uint64, changed <-chan struct{}, err error) {
	id, err := feed.guard.Identity(ctx)
	if err != nil {
		return nil, 0, nil, err
	}
	events, changed := feed.events()
	all, index = []eventResponse{}, 1
	for i := range events {
		e := &events[i]
		switch {
		case feed.name != "" && e.Name != feed.name:
		case !id.May(aclrules.Event, e.Name, aclrules.Read):
			authz.MarkFiltered(ctx)
		default:
			all, index = append(all, responseOf(e)), gossip.EventIndex(e.ID)
		}
	}
	return all, index, changed, nil
}

// Changed implements Waiter. It always returns the index that it was given, because a newer event may have a lower one.
func (feed eventFeed) Changed(ctx context.Context, _ string, _ kv.Query, after uint64) (uint64, error) {
	for {
		_, index, changed, err := feed.list(ctx)
		if err != nil || index != after {
			return after, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return after, ctx.Err()
		}
	}
}

// ListEvents lists events. A blocking query waits while the newest event's index equals the client's, because event
// indexes are not monotonic.
func (e *Endpoints) ListEvents(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if e.node.Pool() == nil && e.cfg.Joiner == nil {
		return e.node.NoPool()
	}
	feed := eventFeed{e.guard, e.node.Pool, p.Name}
	wait, err := e.reader.Unreplicated(w, p, feed)
	if err != nil {
		return err
	}
	wait.WithoutLeader() // events arrive by gossip
	all, index, _, err := feed.list(r.Context())
	for err == nil && !wait.Changed(index) {
		if err = wait.Wait(r.Context()); err == nil {
			all, index, _, err = feed.list(r.Context())
		}
	}
	if err != nil {
		return err
	}
	w.Header()["X-Consul-Index"] = []string{strconv.FormatUint(index, 10)}
	return request.WriteJSON(w, all, p.Pretty)
}
