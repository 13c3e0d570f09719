// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package divergence decides whether the replicas of a partition differ. It has no clock, no
// goroutines and no I/O.
//
// The leader appends a marker to the log. Each server that applies it hashes its state at that
// index and exchanges the resulting [Digest] with every other server. Each server's [Monitor]
// reaches its own conclusion, so the leader is checked like any other server.
//
// A server has diverged if a majority of all voters share a digest that differs from its own.
// Voters that have not reported a digest count toward the total, so the servers
// that remain after such a [Quarantine] are always a quorum. That is not so after a [Loss].
package divergence

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// history is how many digests are kept per peer, so that a server that always lags
	// a few markers behind is still compared.
	history = 8
	// restFactor is the time between two markers as a multiple of the time that hashing
	// takes: hashing uses at most 0.5 % of one CPU, whatever the size of the data.
	restFactor = 200
	// soon is the longest interval between markers while a server has not hashed its state.
	soon = 5 * time.Second
)

// Report is what servers send each other.
type Report struct {
	Server string `json:"server"`
	// Applied is the server's applied raft index. Marker is the last marker that it applied
	// since it started or installed a snapshot.
	Applied    uint64      `json:"applied,omitempty"`
	Marker     uint64      `json:"marker,omitempty"`
	Digest     *Digest     `json:"digest,omitempty"`
	Quarantine *Quarantine `json:"quarantine,omitempty"`
}

// Difference is how a server's state differed when it was last compared.
type Difference struct {
	Index  uint64
	Tables []string
	// Diverged is true if the server differs from a majority. Otherwise it differs from
	// the local server, and it is unknown which of them is right.
	Diverged bool
	// Lost is set if the server has entries that the others lack. No tables were compared then.
	Lost *Loss
}

func (d Difference) String() string {
	if d.Index == 0 {
		return "the details are unknown"
	}
	return fmt.Sprintf("at raft index %d these tables differ: %s", d.Index, strings.Join(d.Tables, ", "))
}

// Status is what a Monitor has concluded.
type Status struct {
	Own      *Digest               // nil until the state has been hashed
	Latest   bool                  // Own belongs to the last marker applied
	Matching []string              // the sorted peers whose digest equals Own
	Differs  map[string]Difference // by peer; kept until the peer matches or is removed
}

// Monitor compares one server's digests with those of its peers. It is not safe for concurrent use.
type Monitor struct {
	self        string
	voter       bool
	first, last uint64    // markers applied since the state was last replaced
	markedAt    time.Time // of the last marker, or the start
	own         *Digest
	peers       map[string]*peer
}

type peer struct {
	voter   bool
	report  *Report   // the latest, nil before the first
	digests []*Digest // oldest first
	differs *Difference
}

func (p *peer) quarantined() bool { return p.report != nil && p.report.Quarantine != nil }

// at returns the peer's digest for the same marker as own, or nil.
func (p *peer) at(own *Digest) *Digest {
	for _, d := range p.digests {
		if own != nil && d.Index == own.Index {
			return d
		}
	}
	return nil
}

// NewMonitor returns the monitor of the server with the given ID.
func NewMonitor(self string, now time.Time) *Monitor {
	return &Monitor{self: self, markedAt: now, peers: map[string]*peer{}}
}

// SetServers sets the raft configuration: whether each server votes, by ID.
func (m *Monitor) SetServers(votes map[string]bool) {
	m.voter = votes[m.self]
	maps.DeleteFunc(m.peers, func(id string, _ *peer) bool { _, member := votes[id]; return !member })
	for id, voter := range votes {
		if id == m.self {
			continue
		}
		if m.peers[id] == nil {
			m.peers[id] = &peer{}
		}
		m.peers[id].voter = voter
	}
}

// Marked records that the server applied a marker.
func (m *Monitor) Marked(index uint64, now time.Time) {
	if m.first == 0 {
		m.first = index
	}
	m.last, m.markedAt = index, now
}

// Restored records that a snapshot replaced the state, which invalidates earlier digests.
func (m *Monitor) Restored() { m.first, m.last, m.own = 0, 0, nil }

// Hashed records the server's own digest.
func (m *Monitor) Hashed(d *Digest) {
	if m.first != 0 && d.Index >= m.first {
		m.own = d
	}
}

// Report returns what to send to peers.
func (m *Monitor) Report(applied uint64) *Report {
	return &Report{Server: m.self, Applied: applied, Marker: m.last, Digest: m.own}
}

// Receive records a peer's report. Servers outside the configuration are ignored.
func (m *Monitor) Receive(r *Report) {
	p := m.peers[r.Server]
	if p == nil {
		return
	}
	if r.Quarantine != nil {
		p.differs, p.digests = new(r.Quarantine.Difference()), nil
	} else if p.quarantined() {
		p.differs = nil // an operator released it
	}
	p.report = r
	if r.Digest != nil {
		p.digests = append(slices.DeleteFunc(p.digests, func(d *Digest) bool { return d.Index == r.Digest.Index }), r.Digest)
		p.digests = p.digests[max(0, len(p.digests)-history):]
	}
}

// Compare evaluates the digests received so far. It returns nil unless this server has diverged.
func (m *Monitor) Compare() *Quarantine {
	if m.own == nil {
		return nil
	}
	majority := m.majority()
	if majority != nil && majority.Hash != m.own.Hash {
		return &Quarantine{Version: quarantineVersion, Own: *m.own, Majority: *majority}
	}
	for _, p := range m.peers {
		switch d := p.at(m.own); {
		case d == nil:
		case d.Hash == m.own.Hash:
			p.differs = nil
		default:
			p.differs = &Difference{Index: d.Index, Tables: d.Diff(m.own), Diverged: majority != nil}
		}
	}
	return nil
}

// majority returns the digest that more than half of all voters have, or nil.
func (m *Monitor) majority() *Digest {
	var votes []*Digest // nil for a voter that has not reported
	if m.voter {
		votes = append(votes, m.own)
	}
	for _, p := range m.peers {
		if p.voter {
			votes = append(votes, p.at(m.own))
		}
	}
	count := map[string]int{}
	for _, d := range votes {
		if d == nil {
			continue
		}
		if count[d.Hash]++; 2*count[d.Hash] > len(votes) {
			return d
		}
	}
	return nil
}

// Awaits reports whether an exchange of reports with the peer is outstanding.
func (m *Monitor) Awaits(id string) bool {
	switch p := m.peers[id]; {
	case p == nil:
		return false
	case p.report == nil || p.differs != nil:
		return true
	case m.own == nil:
		return p.report.Marker != 0 // the leader must learn that this server missed the marker
	default:
		return p.at(m.own) == nil
	}
}

// Due reports whether the leader should append a marker. changed is whether an entry was
// applied since the last one. The node's partitions share the CPU budget.
func (m *Monitor) Due(now time.Time, interval time.Duration, changed bool, partitions int) bool {
	if interval == 0 || len(m.peers) == 0 || m.last != 0 && !m.latest() {
		return false
	}
	missed, cost := m.last == 0, time.Duration(0)
	if m.own != nil {
		cost = m.own.Cost
	}
	for _, p := range m.peers {
		if r := p.report; r != nil && r.Marker < m.last && r.Applied >= m.last {
			missed = true // its state comes from a snapshot taken after the marker
		}
		if d := p.at(m.own); d != nil {
			cost = max(cost, d.Cost)
		}
	}
	if missed {
		interval = min(interval, soon)
	}
	return (changed || missed) && now.Sub(m.markedAt) >= max(interval, time.Duration(int64(cost)*restFactor*int64(partitions)))
}

func (m *Monitor) latest() bool { return m.own != nil && m.own.Index == m.last }

// Status returns the conclusions of the last call to Compare.
func (m *Monitor) Status() Status {
	s := Status{Own: m.own, Latest: m.latest(), Differs: map[string]Difference{}}
	for id, p := range m.peers {
		if p.differs != nil {
			s.Differs[id] = *p.differs
		} else if d := p.at(m.own); d != nil && d.Hash == m.own.Hash {
			s.Matching = append(s.Matching, id)
		}
	}
	slices.Sort(s.Matching)
	return s
}

const quarantineVersion = 1

// Quarantine records that a server's state differs from the majority's. It is immutable.
type Quarantine struct {
	Version  int    `json:"version"`
	Own      Digest `json:"own"`
	Majority Digest `json:"majority"`
	// SupportedLevel is the newest format level of the binary that computed Own. 0.2.0 omits it.
	SupportedLevel uint64 `json:"supported_level,omitempty"`
	// Lost replaces the digests if the server has applied entries that a leader lacks.
	Lost *Loss `json:"lost,omitempty"`
	// Claim replaces the digests if the server is a member of another cluster.
	Claim *Claim `json:"claim,omitempty"`
}

// Claim is another cluster that has the server as a member, and its leader.
type Claim struct {
	ClusterID string `json:"cluster_id"`
	Leader    string `json:"leader"`
	Address   string `json:"address"`
	// Servers are the addresses of that cluster's servers, by name.
	Servers map[string]string `json:"servers,omitempty"`
	// Obstacle is why the server does not rejoin that cluster automatically.
	Obstacle string `json:"obstacle,omitempty"`
	// Rejoin means that no client has written to any partition, so the next start sets their logs aside and joins that cluster.
	Rejoin bool `json:"rejoin,omitempty"`
}

// Quarantine returns the quarantine of the server that is claimed.
func (c Claim) Quarantine() *Quarantine { return &Quarantine{Version: quarantineVersion, Claim: &c} }

// Loss is a range of a server's log entries, and the leader that lacks them.
type Loss struct {
	First  uint64 `json:"first"`
	Last   uint64 `json:"last"`
	Leader string `json:"leader"`
	Term   uint64 `json:"term"`
}

// Quarantine returns the quarantine of the server that has the entries.
func (l Loss) Quarantine() *Quarantine { return &Quarantine{Version: quarantineVersion, Lost: &l} }

// Difference describes what differs.
func (q *Quarantine) Difference() Difference {
	return Difference{Index: q.Own.Index, Tables: q.Own.Diff(&q.Majority), Diverged: true, Lost: q.Lost}
}

// ParseQuarantine decodes the JSON encoding of a Quarantine.
func ParseQuarantine(data []byte) (*Quarantine, error) {
	var q Quarantine
	if err := json.Unmarshal(data, &q); err != nil {
		return nil, err
	}
	if q.Version != quarantineVersion {
		return nil, fmt.Errorf("unsupported version %d: this binary supports version %d", q.Version, quarantineVersion)
	}
	return &q, nil
}
