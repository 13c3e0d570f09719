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

	"github.com/google/uuid"
	"github.com/hashicorp/serf/serf"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/pattern"
)

// An Event is what somebody told all nodes. There is no order, no promise, and nothing on disk.
type Event struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Payload []byte `json:"payload,omitempty"`
	// NodeFilter, ServiceFilter and TagFilter are regular expressions; a node that one does not match passes the event over.
	NodeFilter    string `json:"node,omitempty"`
	ServiceFilter string `json:"service,omitempty"`
	TagFilter     string `json:"tag,omitempty"`
	Version       int    `json:"version"`
	LTime         uint64 `json:"-"` // of serf's clock; only of those that were heard
}

const (
	// MaxEvent bounds an event's name and payload, as Consul does.
	MaxEvent = 512
	// maxEnvelope is what its JSON may take.
	maxEnvelope = 4 << 10
	maxFilter   = 256
	// eventsKept is how many events a node remembers.
	eventsKept = 256
	// eventPrefix keeps them apart from serf's.
	eventPrefix = "holdfast:"
)

// ErrEvent: such an event cannot be told.
var ErrEvent = errors.New("the event was rejected")

// Fire tells an event to all nodes. It returns it with its ID.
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
	e.ID, e.Version = uuid.NewString(), 1
	b, err := json.Marshal(e)
	if err != nil {
		return e, err
	}
	return e, s.UserEvent(eventPrefix+e.Name, b, false)
}

// Events are the last that this node heard, oldest first. changed is closed when there is another.
func (p *Pool) Events() (events []Event, changed <-chan struct{}) {
	p.events.mu.Lock()
	defer p.events.mu.Unlock()
	return slices.Clone(p.events.kept), p.events.changed
}

// ring has the newest events.
type ring struct {
	mu      sync.Mutex
	kept    []Event
	changed chan struct{}
}

// add takes in what is for this node.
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

// EventIndex is what Consul makes of an event's ID: the halves of its 128 bits, one over the other. It does not grow.
func EventIndex(id string) uint64 {
	u, err := uuid.Parse(id)
	if err != nil {
		return 0
	}
	return binary.BigEndian.Uint64(u[:8]) ^ binary.BigEndian.Uint64(u[8:])
}
