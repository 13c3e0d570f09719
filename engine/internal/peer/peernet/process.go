// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// Two processes on copies of one store would vote and acknowledge under one server ID. So a server accepts one process per ID
// at a time, and both ends of a handshake state which process they are (process_handshake.go).
//
// A new process replaces the previous one immediately, whose connections are closed. That is an ordinary restart, unless the
// previous one completes another handshake: it was then alive both before and after its successor. It is refused from then on,
// and exits, because it lacks what its successor has promised. Only the order of handshakes matters, and not their times.
//
// With fixed addresses, no process replaces one that responds at the configured address (fixed_addresses.go).

var (
	// ErrCopy means that another process runs, or has run, under the same server ID during the life of this one.
	ErrCopy = errors.New("one store may be a copy of another")

	errReplacedProcess = errors.New("another process has taken its place")
	errOvertaken       = errors.New("another process of that server connected during the handshake")
)

const (
	// maxFormer is how many replaced processes are remembered per server, and maxServers for how many servers.
	maxFormer  = 64
	maxServers = 1024
	// A refused process is a critical problem for duplicateAlarm, and a notice for duplicateNotice.
	duplicateAlarm  = 30 * time.Second
	duplicateNotice = 24 * time.Hour
)

// A process is one run of a server's engine.
type process struct {
	Server  string `json:"server"`
	ID      string `json:"id"` // random
	Address string `json:"address"`
}

// A moment orders handshakes: it is the number of processes that had been accepted.
type moment uint64

// A succession is the processes of one server ID.
type succession struct {
	current process
	since   moment
	conns   *ConnSet // of current
	former  []string // IDs, the oldest first
	// confirmed is whether current has completed a handshake since the last challenge.
	confirmed bool

	duplicate process // the last one that was refused
	refusedAt time.Time
}

// processes decides which process of each server is accepted. The zero value is ready to use.
type processes struct {
	mu struct {
		sync.Mutex
		now     moment
		servers map[serverKey]*succession
	}
}

type serverKey struct{ partition, id string }

// now returns the moment to pass to accept. Call it before sending what the other process will respond to.
func (ps *processes) now() moment {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.mu.now
}

// accept decides about a process that was alive at some time after a moment. The connection must join the returned set.
func (ps *processes) accept(partition string, p process, after moment) (*ConnSet, error) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	s := ps.successionLocked(serverKey{partition, p.Server})
	switch {
	case p.ID == s.current.ID:
		s.confirmed = true
		return s.conns, nil
	case after < s.since: // it may have died before the current one started
		return nil, errOvertaken
	case slices.Contains(s.former, p.ID):
		return nil, s.refuse(p)
	}
	if s.conns != nil {
		s.conns.abort()
		s.former = append(s.former[max(0, len(s.former)-maxFormer+1):], s.current.ID)
	}
	ps.mu.now++
	s.current, s.since, s.conns = p, ps.mu.now, new(ConnSet)
	return s.conns, nil
}

// challenge forgets that the current process of a server is alive.
func (ps *processes) challenge(partition, server string) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.successionLocked(serverKey{partition, server}).confirmed = false
}

// keepCurrent is accept for a process that may not replace the current one. It is a duplicate only if that one has responded
// to a challenge.
func (ps *processes) keepCurrent(partition string, p process, after moment) error {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	s := ps.successionLocked(serverKey{partition, p.Server})
	switch {
	case p.ID == s.current.ID:
		return nil
	case after < s.since, !s.confirmed:
		return errOvertaken
	}
	return s.refuse(p)
}

// wouldReplace reports whether p is a new process of a server that already has one.
func (ps *processes) wouldReplace(partition string, p process) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	s := ps.mu.servers[serverKey{partition, p.Server}]
	return s != nil && p.ID != s.current.ID && !slices.Contains(s.former, p.ID)
}

func (ps *processes) successionLocked(key serverKey) *succession {
	if s := ps.mu.servers[key]; s != nil {
		return s
	}
	if ps.mu.servers == nil || len(ps.mu.servers) >= maxServers {
		ps.mu.servers = map[serverKey]*succession{}
	}
	s := new(succession)
	ps.mu.servers[key] = s
	return s
}

// screen refuses a process that accept has refused. It also refuses a restart at its address while the accepted process
// responds, because the two machines would otherwise keep replacing each other.
func (ps *processes) screen(partition string, p process, responds func(node, address string) bool) error {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	s := ps.mu.servers[serverKey{partition, p.Server}]
	if s == nil || s.refusedAt.IsZero() {
		return nil
	}
	restarted := p.Address == s.duplicate.Address && p.Address != s.current.Address
	if p.ID == s.duplicate.ID || restarted && responds(NodeOf(p.Server), s.current.Address) {
		return s.refuse(p)
	}
	return nil
}

func (s *succession) refuse(p process) error {
	s.duplicate, s.refusedAt = p, time.Now()
	return fmt.Errorf("server %s at %s is refused: %w, at %s", p.Server, p.Address, errReplacedProcess, s.current.Address)
}

func (s *succession) describeRefusal() string {
	at := s.refusedAt.UTC().Format(time.RFC3339)
	if s.duplicate.Address == s.current.Address {
		return fmt.Sprintf("both announce %s, and the one that was refused at %s exits at its next handshake", s.current.Address, at)
	}
	return fmt.Sprintf("the one at %s was refused at %s, and the current one is at %s", s.duplicate.Address, at, s.current.Address)
}

// Duplicates reports the nodes of which this server has recently seen two live processes.
func (m *Mux) Duplicates() (found []*api.Problem) {
	m.processes.mu.Lock()
	defer m.processes.mu.Unlock()
	latest := map[string]*succession{} // by node
	for key, s := range m.processes.mu.servers {
		other := latest[NodeOf(key.id)]
		if time.Since(s.refusedAt) < duplicateNotice && (other == nil || other.refusedAt.Before(s.refusedAt)) {
			latest[NodeOf(key.id)] = s
		}
	}
	for _, node := range slices.Sorted(maps.Keys(latest)) {
		s := latest[node]
		found = append(found, &api.Problem{
			Kind: string(health.DuplicateServer), Failing: time.Since(s.refusedAt) < duplicateAlarm,
			What: fmt.Sprintf("two processes have run as server %s at the same time", node),
			Why:  s.describeRefusal(),
			Next: "One machine has a copy of the other's disk. Keep one of them turned off, and keep both disks until the cluster is healthy",
		})
	}
	return found
}
