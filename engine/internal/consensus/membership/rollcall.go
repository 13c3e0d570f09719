// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
)

const (
	// restartGrace is how many heartbeat timeouts a server waits for absent voters, up to maxRestartGrace. Machines do not
	// boot more slowly because raft's timeouts are longer.
	restartGrace    = 5
	maxRestartGrace = 5 * time.Second
	// electionGrace is how many heartbeat timeouts the server with the longest log has to win an election.
	electionGrace = 10
)

// A rollCall decides when a server that has started with a log may take part in elections. It does no I/O.
//
// No file can prove that the log still has its last acknowledged entries. A lost write looks like a torn one, and a disk that
// ignores flushes returns to an earlier state, which may even be that of a clean stop. So every start is treated alike:
//
//  1. The server abstains until a majority has responded. What they remember of it then counts as if it were in its log.
//  2. For restartGrace, it also abstains until every voter has reported the end of its log.
//  3. For electionGrace, it supports only a log that is as long as the longest one reported. That log's server may spend
//     half of that time in its own step 2.
//
// The periods are limited, because any majority must be able to elect a leader. Steps 2 and 3 are skipped as soon as the
// server has caught up with a leader, or has the response of one that has committed an entry and holds its lease. Every
// committed entry is then on a majority that acknowledged it to that leader, which remembers this server's part.
type rollCall struct {
	self      string
	heartbeat time.Duration
	started   time.Time
	opened    time.Time // when step 2 ended; zero until then

	// What a server has reported remains true if it stops responding.
	responded []string
	logs      map[string]logReport        // by node
	overheard map[string]lineage.Position // by node
	acked     lineage.Position            // the newest entry that another server remembers from this one
	term      uint64                      // the newest term in which this server may have voted
	hasLeader bool
}

// A logReport describes a server's log.
type logReport struct {
	last   lineage.Position
	voters []string // nodes
}

// A floorDecision is a server's part in elections. The zero value abstains.
type floorDecision struct {
	open   bool
	floor  lineage.Position // the shortest log that it supports
	final  bool
	absent []string // the voters that it has stopped waiting for
}

func newRollCall(self string, now time.Time, heartbeat time.Duration) *rollCall {
	return &rollCall{
		self: self, heartbeat: heartbeat, started: now, responded: []string{self},
		logs: map[string]logReport{}, overheard: map[string]lineage.Position{},
	}
}

// record adds the result of a hello.
func (c *rollCall) record(g greeting) {
	node := g.server.Name
	if g.err != nil {
		return
	}
	if !slices.Contains(c.responded, node) {
		c.responded = append(c.responded, node)
	}
	_, repeated := c.logs[node]
	if !repeated { // a later term belongs to an election that this server has not voted in, and must not refuse
		c.term = max(c.term, g.Term)
	}
	peer := g.lineagePeer()
	if !peer.Last.Before(c.logs[node].last) {
		c.logs[node] = logReport{last: peer.Last, voters: g.Voters}
	}
	acked := lineage.Position{Term: g.AckedTerm, Index: g.Acked}
	if c.acked.Before(acked) {
		c.acked = acked
	}
	c.hasLeader = c.hasLeader || (g.Leads && peer.Leads)
}

// overhear notes the end of the log in another server's own hello. That server has returned in time, even if this one is still
// waiting for an earlier attempt to reach it.
func (c *rollCall) overhear(h *hello) {
	last := h.lineagePeer().Last
	if c.overheard[h.Node].Before(last) {
		c.overheard[h.Node] = last
	}
}

// decide returns the server's part in elections at a time. Once it is open, it stays open.
func (c *rollCall) decide(now time.Time, own logReport, caughtUp bool) floorDecision {
	if c.opened.IsZero() && !c.hasMajority(own) {
		return floorDecision{}
	}
	if caughtUp || c.hasLeader {
		return floorDecision{open: true, floor: c.acked, final: true}
	}
	longest := c.longest(own)
	absent := slices.DeleteFunc(slices.Clone(longest.voters), func(node string) bool {
		_, reported := c.logs[node]
		return reported || node == c.self
	})
	if c.opened.IsZero() {
		if len(absent) > 0 && now.Sub(c.started) < min(restartGrace*c.heartbeat, maxRestartGrace) {
			return floorDecision{}
		}
		c.opened = now
	}
	if own.last.Before(longest.last) && c.acked.Before(longest.last) && now.Sub(c.opened) < electionGrace*c.heartbeat {
		return floorDecision{open: true, floor: longest.last, absent: absent}
	}
	return floorDecision{open: true, floor: c.acked, final: true, absent: absent}
}

// hasMajority reports whether a majority has responded. The membership may have changed while this server was down, so
// that only a newer one has a live majority.
func (c *rollCall) hasMajority(own logReport) bool {
	for _, other := range c.logs {
		if own.last.Before(other.last) && isMajority(c.responded, other.voters) {
			return true
		}
	}
	return isMajority(c.responded, own.voters)
}

// longest returns the longest of this server's log and those of the servers that can campaign.
func (c *rollCall) longest(own logReport) logReport {
	longest := own
	for node, other := range c.logs {
		if longest.last.Before(other.last) && slices.Contains(other.voters, node) {
			longest = other
		}
	}
	for _, node := range longest.voters {
		if longest.last.Before(c.overheard[node]) {
			longest.last = c.overheard[node]
		}
	}
	return longest
}
