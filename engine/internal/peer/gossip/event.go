// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"uuid"

	"github.com/hashicorp/serf/serf"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/pattern"
)

// An Event is a user event that is broadcast to all nodes. Delivery is unordered and best-effort, and events are not
// persisted.
type Event struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Payload []byte `json:"payload,omitempty"`
	// NodeFilter, ServiceFilter and TagFilter are regular expressions. A node that does not match them ignores the
	// event.
	NodeFilter    string `json:"node,omitempty"`
	ServiceFilter string `json:"service,omitempty"`
	TagFilter     string `json:"tag,omitempty"`
	Version       int    `json:"version"`
	LTime         uint64 `json:"-"` // serf's Lamport time; set only on received events
}

const (
	// MaxEvent limits the combined size of an event's name and payload in bytes, as in Consul.
	MaxEvent = 512
	// maxEnvelope limits the size of an event's JSON encoding.
	maxEnvelope = 4 << 10
	maxFilter   = 256
	// eventsKept is how many events a node remembers.
	eventsKept = 256
	// eventPrefix distinguishes user events from other serf events.
	eventPrefix = "holdfast:"
)

// ErrEvent means that an event is invalid.
var ErrEvent = errors.New("the event was rejected")

// Fire broadcasts an event to all nodes, and returns it with its ID set. With Config.Trust, the events of client nodes are
// ignored.
func (p *Pool) Fire(e Event) (Event, error) {
	switch size := len(e.Name) + len(e.Payload); {
	case e.Name == "":
		return e, fmt.Errorf("%w: Missing name", ErrEvent)
	case size > MaxEvent:
		return e, fmt.Errorf("%w: user event exceeds configured limit of %d bytes before encoding", ErrEvent, MaxEvent)
	}
	for _, f := range []string{e.NodeFilter, e.ServiceFilter, e.TagFilter} {
		if len(f) > maxFilter {
			return e, fmt.Errorf("%w: Invalid filter: it has more than %d bytes", ErrEvent, maxFilter)
		}
		if _, err := pattern.Compile(f); err != nil {
			return e, fmt.Errorf("%w: Invalid filter: %w", ErrEvent, err)
		}
	}
	s := p.serf.Load()
	if s == nil {
		return e, ErrNotReady
	}
	e.ID, e.Version = uuid.NewV4().String(), 1
	b, err := json.Marshal(e)
	if err != nil {
		return e, err
	}
	return e, p.broadcast(s, eventPrefix+e.Name, b)
}

// Events returns the most recent events that this node received, oldest first. changed is closed when another arrives.
func (p *Pool) Events() (events []Event, changed <-chan struct{}) {
	p.events.mu.Lock()
	defer p.events.mu.Unlock()
	return slices.Clone(p.events.kept), p.events.changed
}

// ring holds the most recent events.
type ring struct {
	mu      sync.Mutex
	kept    []Event
	changed chan struct{}
}

// add stores an event if its filters match this node.
func (r *ring) add(u *serf.UserEvent, cfg *Config) {
	name, ours := strings.CutPrefix(u.Name, eventPrefix)
	var e Event
	if !ours || json.Unmarshal(u.Payload, &e) != nil || e.Name != name || !e.isFor(cfg) {
		return
	}
	e.LTime = uint64(u.LTime)
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.kept) == eventsKept {
		r.kept = slices.Delete(r.kept, 0, 1)
	}
	r.kept = append(r.kept, e)
	close(r.changed)
	r.changed = make(chan struct{})
}

func (e *Event) isFor(cfg *Config) bool {
	var filters [3]*regexp.Regexp
	for i, text := range []string{e.NodeFilter, e.ServiceFilter, e.TagFilter} {
		var err error
		if filters[i], err = pattern.Compile(text); err != nil {
			return false
		}
	}
	switch node, service, tag := filters[0], filters[1], filters[2]; {
	case !node.MatchString(cfg.Node):
		return false
	case e.ServiceFilter == "" && e.TagFilter == "":
		return true
	case cfg.Services != nil:
		for name, tags := range cfg.Services {
			if service.MatchString(name) && (e.TagFilter == "" || slices.ContainsFunc(tags, tag.MatchString)) {
				return true
			}
		}
	}
	return false
}

// EventIndex derives an index from an event's ID as Consul does, by XORing the two halves of the UUID. The index is not
// monotonic.
func EventIndex(id string) uint64 {
	u, err := uuid.Parse(id)
	if err != nil {
		return 0
	}
	return binary.BigEndian.Uint64(u[:8]) ^ binary.BigEndian.Uint64(u[8:])
}
