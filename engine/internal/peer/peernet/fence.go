// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
)

var (
	// ErrOtherLineage means that two servers' logs have different histories.
	ErrOtherLineage = errors.New("the logs belong to different bootstraps or recoveries")
	errSuspended    = errors.New("raft traffic is suspended for a recovery")
)

// A Fence confines a partition's connections to servers of the same lineage. Only hellos bypass it.
type Fence struct {
	mu struct {
		sync.Mutex
		record lineage.Record
		conns  *ConnSet // established under record; nil while the fence is closed
	}
	// changed signals that a server reported another lineage or a recovery; depth 1; never closed.
	changed chan struct{}
}

// Init prepares a zero fence, which is closed.
func (f *Fence) Init() { f.changed = make(chan struct{}, 1) }

// Changed receives a value after a server has reported another lineage or a recovery.
func (f *Fence) Changed() <-chan struct{} { return f.changed }

// A permit is the state of a fence at the start of a handshake. The zero permit is for connections that are not fenced.
type permit struct {
	id    lineage.ID
	conns *ConnSet
}

// track returns conn such that closing the fence closes it, even if that happened during the handshake.
func (p permit) track(conn net.Conn) (net.Conn, error) {
	if p.conns == nil {
		return conn, nil
	}
	tracked, ok := p.conns.Add(conn)
	if !ok {
		return nil, errSuspended
	}
	return tracked, nil
}

// outgoing returns the permit for a connection to another server.
func (f *Fence) outgoing() (permit, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.conns == nil {
		return permit{}, errSuspended
	}
	return permit{f.mu.record.ID, f.mu.conns}, nil
}

// incoming returns the permit for a connection from a server of the given lineage.
func (f *Fence) incoming(caller lineage.ID) (permit, error) {
	p, err := f.outgoing()
	if err == nil {
		err = f.Compare(p.id, caller)
	}
	return p, err
}

// Compare returns ErrOtherLineage unless both IDs are of one history.
func (f *Fence) Compare(own, other lineage.ID) error {
	if own.String() != other.String() {
		f.Signal()
	}
	if own.Compare(other) != lineage.Same {
		return fmt.Errorf("%w (lineages %q and %q)", ErrOtherLineage, own, other)
	}
	return nil
}

// Signal wakes the receiver of Changed.
func (f *Fence) Signal() {
	select {
	case f.changed <- struct{}{}:
	default:
	}
}

// Record returns the current lineage record.
func (f *Fence) Record() lineage.Record {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.record
}

// SetRecord replaces the record. The fence must be closed if the history changes.
func (f *Fence) SetRecord(r lineage.Record) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.record = r
}

// Open admits connections of the current lineage.
func (f *Fence) Open() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.conns == nil {
		f.mu.conns = new(ConnSet)
	}
}

// Close closes all connections and refuses new ones until Open.
func (f *Fence) Close() {
	f.mu.Lock()
	conns := f.mu.conns
	f.mu.conns = nil
	f.mu.Unlock()
	if conns != nil {
		conns.Close()
	}
}
