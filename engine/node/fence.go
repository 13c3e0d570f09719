// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/lineage"
)

var (
	errOtherLineage = errors.New("the logs belong to different bootstraps or recoveries")
	errSuspended    = errors.New("raft traffic is suspended for a recovery")
)

// A fence confines a partition's connections to servers of the same lineage. Only hellos bypass it.
type fence struct {
	mu struct {
		sync.Mutex
		record lineage.Record
		conns  *connSet // established under record; nil while the fence is closed
	}
	// news signals that a server reported another lineage or a recovery; depth 1; never closed.
	news chan struct{}
}

// A permit is the state of a fence at the start of a handshake. The zero permit is for connections that are not fenced.
type permit struct {
	id    lineage.ID
	conns *connSet
}

// track returns conn such that closing the fence closes it, even if that happened during the handshake.
func (p permit) track(conn net.Conn) (net.Conn, error) {
	if p.conns == nil {
		return conn, nil
	}
	tracked, ok := p.conns.add(conn)
	if !ok {
		return nil, errSuspended
	}
	return tracked, nil
}

// outgoing returns the permit for a connection to another server.
func (f *fence) outgoing() (permit, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.conns == nil {
		return permit{}, errSuspended
	}
	return permit{f.mu.record.ID, f.mu.conns}, nil
}

// incoming returns the permit for a connection from a server of the given lineage.
func (f *fence) incoming(caller lineage.ID) (permit, error) {
	p, err := f.outgoing()
	if err == nil {
		err = f.compare(p.id, caller)
	}
	return p, err
}

// compare returns errOtherLineage unless both IDs are of one history.
func (f *fence) compare(own, other lineage.ID) error {
	if own.String() != other.String() {
		f.signal()
	}
	if own.Compare(other) != lineage.Same {
		return fmt.Errorf("%w (lineages %q and %q)", errOtherLineage, own, other)
	}
	return nil
}

func (f *fence) signal() {
	select {
	case f.news <- struct{}{}:
	default:
	}
}

func (f *fence) record() lineage.Record {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.record
}

// set replaces the record. The fence must be closed if the history changes.
func (f *fence) set(r lineage.Record) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.record = r
}

func (f *fence) open() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.conns == nil {
		f.mu.conns = new(connSet)
	}
}

// close closes all connections and refuses new ones until open.
func (f *fence) close() {
	f.mu.Lock()
	conns := f.mu.conns
	f.mu.conns = nil
	f.mu.Unlock()
	if conns != nil {
		conns.close()
	}
}
