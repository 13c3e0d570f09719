// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package refill

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/raft"
)

// ErrNoCopy means that a repair needs an entry that no responding server can supply. Another server may still have it.
var ErrNoCopy = errors.New("no server that responded has a matching, intact copy")

var errOutdatedVote = errors.New("its data disk lacks writes that it once had, so its vote may be outdated")

// remains is what a damaged server can prove about itself.
type remains struct {
	inventory        // includes the entries in the journal
	term      uint64 // raft's current term, as the data disk has it
	last      uint64 // the end of the log on the data disk
	// The newest snapshot, which may be damaged.
	snapshotIndex, snapshotTerm uint64
	// What the next start replays on the repaired log: see failover.Pending.
	journalFirst, journalLast uint64
	journalShortens           bool
}

// base returns the index of the newest intact snapshot, or 0.
func (r *remains) base() uint64 {
	if len(r.Snapshots) == 0 {
		return 0
	}
	return r.Snapshots[0].Index
}

// checkCurrent returns an error if the data disk lacks writes that it once had, as after a restore from a snapshot. Its vote may
// then be outdated too, so a server that kept its ID could vote twice in a term.
func (r *remains) checkCurrent() error {
	gap := r.last != 0 && r.journalFirst > r.last+1
	laterTerm := slices.ContainsFunc(r.Runs, func(c run) bool { // a replay that found no gap has added it
		journaled := r.journalFirst != 0 && c.First >= r.journalFirst
		return !journaled && c.Term > r.term
	})
	if gap || laterTerm {
		return errOutdatedVote
	}
	return nil
}

// local is the source of what the damaged server has itself. Any other source is an index into the list of peers.
const local = -1

// A piece is a part of the repaired log.
type piece struct {
	run
	source int
}

// A plan describes a repaired partition.
type plan struct {
	snapshot       *raft.SnapshotMeta // to fetch; nil if the server's own suffices
	snapshotSource int
	pieces         []piece // the whole log, ascending
}

// uses reports whether the plan fetches anything from a peer.
func (p *plan) uses(peer int) bool {
	return (p.snapshot != nil && p.snapshotSource == peer) || slices.ContainsFunc(p.pieces, func(c piece) bool { return c.source == peer })
}

// A planner derives what the damaged log contained.
type planner struct {
	remains
	peers []*inventory
}

// makePlan returns a snapshot and entries that contain everything that the server had. It prefers entries to a snapshot.
func makePlan(own remains, peers []*inventory) (*plan, error) {
	p := planner{own, peers}
	p.History = maps.Clone(own.History)
	if p.snapshotIndex > p.last && p.journalLast == 0 && !p.journalShortens { // the snapshot has replaced the log
		p.last = p.snapshotIndex
		p.Runs = nil
		p.History = history{p.snapshotTerm: p.snapshotIndex}
	}
	if p.History[p.term] > 0 { // no entry on the data disk has a later term than the one that is stored there
		p.History.add(p.term, p.last)
	}
	p.learn()
	p.identifyTail()
	pieces, missing := p.cover(p.base())
	if missing == nil {
		return &plan{pieces: pieces}, nil
	}
	for source, peer := range peers {
		for _, snapshot := range peer.Snapshots {
			if !p.accepts(snapshot) {
				continue
			}
			if pieces, err := p.cover(snapshot.Index); err == nil {
				return &plan{snapshot: &snapshot, snapshotSource: source, pieces: pieces}, nil
			}
		}
	}
	return nil, missing
}

// learn adopts what each peer knows about the prefix that it shares with this log. That can connect further peers.
func (p *planner) learn() {
	for learned := true; learned; {
		learned = false
		for _, peer := range p.peers {
			shared := p.History.shared(peer.History)
			for term, index := range peer.History {
				if p.History.add(term, min(index, shared)) {
					learned = true
				}
			}
		}
	}
}

// identifyTail handles damaged last entries, which no later entry identifies. It takes those of the leader of the server's
// current term, if that leader's log contains all earlier ones. Either they are the same, or the lost entries were not
// committed and that leader was entitled to replace them.
func (p *planner) identifyTail() {
	identified := p.History.shared(p.History)
	switch {
	case identified >= p.last || p.journalShortens:
		return
	case p.History[p.term] == identified:
		p.History.add(p.term, p.last)
	case identified <= p.base() && p.journalFirst == 0:
		// The leader has what the snapshot covers, but the entries there may be those that the snapshot was about to replace.
		p.Runs = nil
		p.History = history{p.term: p.last}
	}
	p.learn()
}

// accepts reports whether the server can start from a peer's snapshot: its log ends before it, or provably continues it.
func (p *planner) accepts(s raft.SnapshotMeta) bool {
	if s.Index <= p.base() || p.journalShortens {
		return false
	}
	return s.Index > max(p.last, p.journalLast) || p.History[s.Term] >= s.Index
}

// cover returns the log that follows a snapshot at base.
func (p *planner) cover(base uint64) (pieces []piece, err error) {
	if end := max(base, p.last, p.journalLast); end < p.snapshotIndex {
		return nil, fmt.Errorf("%w of the snapshot at entry %d", ErrNoCopy, p.snapshotIndex)
	}
	last := p.last
	if p.journalFirst > 0 {
		last = max(last, p.journalFirst-1)
	}
	if base > last {
		return nil, nil
	}
	first := base + 1
	for _, r := range slices.Backward(p.Runs) { // intact entries before the snapshot stay, for followers that lag
		if r.First < first && first <= r.Last+1 {
			first = r.First
		}
	}
	if p.journalFirst > 0 && p.journalLast < last && base < last {
		first = min(first, p.journalFirst) // a replay that starts before the log would remove what follows the journal
	}
	for index := first; index <= last; {
		next, found := p.find(index, last)
		if !found {
			return nil, fmt.Errorf("%w of log entry %d", ErrNoCopy, index)
		}
		pieces = append(pieces, next)
		index = next.Last + 1
	}
	return pieces, nil
}

// find returns a piece that starts at index, and ends no later than last.
func (p *planner) find(index, last uint64) (piece, bool) {
	own, found := p.seek(index)
	if found && own.First <= index {
		return piece{own.part(index, last), local}, true
	}
	if found {
		last = min(last, own.First-1)
	}
	for source, peer := range p.peers {
		shared := p.History.shared(peer.History)
		if r, found := peer.seek(index); found && r.First <= index && index <= shared {
			return piece{r.part(index, min(last, shared)), source}, true
		}
	}
	return piece{}, false
}

// part returns the entries of r from first, which it must contain, up to last. Their size is an estimate.
func (r run) part(first, last uint64) run {
	last = min(last, r.Last)
	share := (float64(last-first) + 1) / (float64(r.Last-r.First) + 1)
	return run{First: first, Last: last, Term: r.Term, Bytes: int64(share * float64(r.Bytes))}
}

// disabled decides whether storage.auto_repair forbids a repair. Without a leader, the server's own cached setting counts.
func disabled(own bool, peers []*inventory) bool {
	for _, peer := range peers {
		if peer.Policy.Leads {
			return peer.Policy.Disabled
		}
	}
	return own
}
