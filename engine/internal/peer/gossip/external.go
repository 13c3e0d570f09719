// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"encoding/json"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/serf/coordinate"
	"github.com/hashicorp/serf/serf"
)

// Nodes that do not gossip get their coordinates from a monitor such as consul-esm, which updates them regularly. The
// coordinates are broadcast, and kept in memory.
const (
	coordinateEvent = "holdfast:coordinate"
	externalTTL     = time.Hour
	maxExternal     = 50_000
)

// ErrBadCoordinate means that distances cannot be computed from a coordinate.
var ErrBadCoordinate = errors.New("invalid coordinate: it needs a vector of 8 finite numbers")

type externalCoordinate struct {
	Node  string
	Coord *coordinate.Coordinate
	heard time.Time
}

type externalCoordinates struct {
	mu     sync.Mutex
	byNode map[string]externalCoordinate
}

func (e *externalCoordinates) set(c externalCoordinate) error {
	if c.Coord == nil || !c.Coord.IsValid() || len(c.Coord.Vec) != int(coordinate.DefaultConfig().Dimensionality) {
		return ErrBadCoordinate
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.byNode == nil {
		e.byNode = map[string]externalCoordinate{}
	}
	if _, known := e.byNode[c.Node]; !known && len(e.byNode) >= maxExternal {
		if e.expireLocked(); len(e.byNode) >= maxExternal {
			return errors.New("the limit of 50000 coordinates of external nodes is reached")
		}
	}
	c.heard = time.Now()
	e.byNode[c.Node] = c
	return nil
}

func (e *externalCoordinates) expireLocked() {
	maps.DeleteFunc(e.byNode, func(_ string, c externalCoordinate) bool { return time.Since(c.heard) > externalTTL })
}

func (e *externalCoordinates) receive(u *serf.UserEvent) {
	var c externalCoordinate
	if u.Name == coordinateEvent && json.Unmarshal(u.Payload, &c) == nil {
		_ = e.set(c) // the sender has reported the same error
	}
}

func (e *externalCoordinates) all() map[string]*coordinate.Coordinate {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.expireLocked()
	all := make(map[string]*coordinate.Coordinate, len(e.byNode))
	for node, c := range e.byNode {
		all[node] = c.Coord
	}
	return all
}

// SetCoordinate announces the coordinate of a node that is not a member.
func (p *Pool) SetCoordinate(node string, at *coordinate.Coordinate) error {
	s := p.serf.Load()
	if s == nil {
		return ErrNotReady
	}
	c := externalCoordinate{Node: node, Coord: at}
	if err := p.external.set(c); err != nil {
		return err
	}
	payload, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return p.broadcast(s, coordinateEvent, payload)
}
