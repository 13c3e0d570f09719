// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Gossiper is a Backend that gossips. The pool's type is internal, so implementations in other modules are not supported.
type Gossiper interface {
	// Gossip returns the gossip pool of the node's datacenter, or nil if gossip is disabled.
	Gossip() *gossip.Pool
}

// Joiner is a Backend that does not gossip until it has reached a server.
type Joiner interface {
	// AwaitsJoin reports whether the node has never been given the address of a server.
	AwaitsJoin() bool
	// JoinCluster joins the cluster of the server at host:port.
	JoinCluster(ctx context.Context, address string) error
}

// Leaver is a Backend that can leave its cluster and rejoin it later.
type Leaver interface {
	// Leave gives up every role that the cluster can spare and notifies the other nodes. The error describes what the
	// node had to keep.
	Leave(ctx context.Context) error
}

func (h *handler) pool() *gossip.Pool {
	if h.gossiper != nil {
		return h.gossiper.Gossip()
	}
	return nil
}

var errNoGossip = &statusError{http.StatusNotImplemented, "gossip is not enabled on this node"}

// defaultServerPort is used for an address without a port.
const defaultServerPort = "8300"

// withPort adds the default port to an address that has no port.
func withPort(address string) string {
	if _, _, err := net.SplitHostPort(address); err == nil {
		return address
	}
	return net.JoinHostPort(strings.Trim(address, "[]"), defaultServerPort)
}

// agentJoin is PUT /v1/agent/join/ADDRESS.
func (h *handler) agentJoin(w http.ResponseWriter, r *http.Request, p *params) error {
	pool := h.pool()
	joiner, joins := h.gossiper.(Joiner)
	switch {
	case pool == nil && !joins:
		return errNoGossip
	case p.rest == "":
		return badRequest("Missing address to join")
	case p.wan:
		return errNoWAN
	}
	address := withPort(p.rest)
	var err error
	if pool == nil {
		err = joiner.JoinCluster(r.Context(), address)
	} else {
		_, err = pool.Join([]gossip.Seed{{Address: address}})
	}
	if err != nil {
		return &statusError{http.StatusInternalServerError, fmt.Sprintf("no cluster member responds at %s: %v", address, err)}
	}
	w.WriteHeader(http.StatusOK)
	return nil
}

// agentForceLeave is PUT /v1/agent/force-leave/NODE.
func (h *handler) agentForceLeave(w http.ResponseWriter, _ *http.Request, p *params) error {
	pool := h.pool()
	switch {
	case pool == nil:
		return errNoGossip
	case p.rest == "":
		return badRequest("Missing node name")
	case p.wan:
		return errNoWAN
	}
	if err := pool.ForceLeave(p.rest, p.prune); err != nil {
		if errors.Is(err, gossip.ErrUnknown) {
			err = &statusError{http.StatusInternalServerError, "agent: " + err.Error()} // clients compare the text
		}
		return err
	}
	w.WriteHeader(http.StatusOK)
	return nil
}

// leaveTime is how long a node may take to leave.
const leaveTime = 15 * time.Second

// agentLeave makes the node leave the cluster and exit. The response body describes what the node had to keep; Consul's
// is always empty.
func (h *handler) agentLeave(w http.ResponseWriter, r *http.Request, _ *params) error {
	if h.leaver == nil || h.stop == nil {
		return &statusError{http.StatusNotImplemented, "this node does not support leave requests: stop its process"}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), leaveTime) // continue even if the client disconnects
	defer cancel()
	err := h.leaver.Leave(ctx)
	w.Header()["Content-Type"], w.Header()["X-Content-Type-Options"] = textType, nosniff
	if err != nil {
		_, _ = w.Write([]byte(err.Error())) // fails only if the client disconnected
	}
	_ = http.NewResponseController(w).Flush()
	h.stop()
	return nil
}

// gossiped returns the gossip members in the format of /v1/agent/members. Servers that do not gossip are added from the
// raft configuration.
func (h *handler) gossiped(pool *gossip.Pool, servers []Member) []agentMember {
	var all []agentMember
	there := map[string]bool{}
	for _, m := range pool.Members() {
		host, port := contract.SplitAddress(m.Address)
		there[m.Name] = true
		all = append(all, agentMember{
			Name: m.Name, Addr: host, Port: port, Tags: m.Tags, Status: int(m.Status), Source: "gossip",
			ProtocolMin: int(m.ProtocolMin), ProtocolMax: int(m.ProtocolMax), ProtocolCur: int(m.ProtocolCur),
			DelegateMin: int(m.DelegateMin), DelegateMax: int(m.DelegateMax), DelegateCur: int(m.DelegateCur),
		})
	}
	for i := range servers {
		if !there[servers[i].Node] {
			all = append(all, h.memberOf(&servers[i]))
		}
	}
	return all
}

type eventAnswer struct {
	ID, Name                             string
	Payload                              []byte
	NodeFilter, ServiceFilter, TagFilter string
	Version                              int
	LTime                                uint64
}

func answerOf(e *gossip.Event) eventAnswer {
	return eventAnswer{e.ID, e.Name, e.Payload, e.NodeFilter, e.ServiceFilter, e.TagFilter, e.Version, e.LTime}
}

// fireEvent is PUT /v1/event/fire/NAME; the body is the payload.
func (h *handler) fireEvent(w http.ResponseWriter, r *http.Request, p *params) error {
	pool := h.pool()
	switch {
	case pool == nil:
		return errNoGossip
	case p.rest == "":
		return badRequest("Missing name")
	}
	payload, err := readBody(w, r, gossip.MaxEvent)
	if err != nil {
		return &statusError{http.StatusInternalServerError, fmt.Sprintf("user event exceeds configured limit of %d bytes before encoding", gossip.MaxEvent)}
	}
	e := gossip.Event{Name: p.rest, NodeFilter: p.node, ServiceFilter: p.service, TagFilter: strings.Join(p.tags, "|")}
	if len(payload) > 0 {
		e.Payload = payload
	}
	e, err = pool.Fire(e)
	if err != nil {
		return &statusError{http.StatusInternalServerError, err.Error()}
	}
	return writeJSON(w, answerOf(&e), p.pretty)
}

// eventFeed is a view of the events with a given name, or of all events, filtered by the caller's permissions.
type eventFeed struct {
	h    *handler
	pool *gossip.Pool
	name string
}

// list returns the events and the index of the newest. Without events the index is 1, so that a client can block on it
// for the first event.
func (n eventFeed) list(ctx context.Context) (all []eventAnswer, index uint64, changed <-chan struct{}, err error) {
	id, err := n.h.identity(ctx)
	if err != nil {
		return nil, 0, nil, err
	}
	events, changed := n.pool.Events()
	all, index = []eventAnswer{}, 1
	for i := range events {
		e := &events[i]
		switch {
		case n.name != "" && e.Name != n.name:
		case !id.May(acl.Event, e.Name, acl.Read):
			markFiltered(ctx)
		default:
			all, index = append(all, answerOf(e)), gossip.EventIndex(e.ID)
		}
	}
	return all, index, changed, nil
}

// Changed implements Waiter. It returns after unchanged, because a newer event may have a lower index.
func (n eventFeed) Changed(ctx context.Context, _ string, _ kv.Query, after uint64) (uint64, error) {
	for {
		_, index, changed, err := n.list(ctx)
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

// listEvents lists events. A blocking query waits while the newest event's index equals the client's, because event
// indexes are not monotonic.
func (h *handler) listEvents(w http.ResponseWriter, r *http.Request, p *params) error {
	pool := h.pool()
	if pool == nil {
		return errNoGossip
	}
	n := eventFeed{h, pool, p.name}
	wait, err := h.newBlockingQueryOn(w, p, n, kv.Query{})
	if err != nil {
		return err
	}
	all, index, _, err := n.list(r.Context())
	for err == nil && wait != nil && !wait.over && index == wait.after {
		if err = wait.wait(r.Context()); err == nil {
			all, index, _, err = n.list(r.Context())
		}
	}
	if err != nil {
		return err
	}
	w.Header()["X-Consul-Index"] = []string{strconv.FormatUint(index, 10)}
	return writeJSON(w, all, p.pretty)
}

var errNoWAN = unsupported("WAN gossip pools (?wan)", "list other datacenters in other_datacenters")
