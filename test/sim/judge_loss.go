// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
)

// A server forgets what it has acknowledged if it loses power while a disk ignores flushes, or if a copy of it runs. That alone
// excuses no lost write. Only if a server then wins an election without committed entries, and no server that has them has
// returned in time, is an assumption of the guarantees broken. The writes since the fault may then be lost, and every server
// that has applied one must say so (operator_loss.go).

// recordTime is how long a server with a working disk may take to record durably that it has applied an entry.
const recordTime = 2 * time.Second

// A position is a term and an index. Positions are ordered as in an election.
type position [2]uint64

func (p position) after(o position) bool { return slices.Compare(p[:], o[:]) > 0 }

// A replica is a machine's part in a partition.
type replica struct {
	*machine
	partition string
}

// instance returns the raft of the current process, even while that starts or stops, or nil.
func (at replica) instance() *raft.Raft {
	at.mu.Lock()
	defer at.mu.Unlock()
	found, _ := at.mu.now.rafts.Load(at.partition)
	r, _ := found.(*raft.Raft)
	return r
}

// A knowledge is what a replica has known to be committed. The simulator reads it from raft, and not from the engine's checks.
type knowledge struct {
	committed position
	recorded  position // the server must remember it after any restart

	// The rest belongs to one run of raft.
	raft    *raft.Raft
	last    position   // the end of its log in the previous sample
	pending []sighting // become recorded after recordTime
}

// A sighting is an entry, and a time at which it had been applied.
type sighting struct {
	position
	at time.Time
}

// A fork is an election whose winner lacks committed entries.
type fork struct {
	leader    replica
	base      position // the end of its log
	term      uint64
	committed bool      // the winner has committed an entry of its own
	witnesses []replica // had recorded that they applied an entry which it lacks
}

// An episode is what servers have forgotten since the cluster last settled.
type episode struct {
	forgot   map[*machine]bool
	from     time.Time // of the oldest state that a server has returned to
	returned time.Time // when the first of them started again
	forks    []*fork
	resume   func() // restarts the clients; nil unless writes may have been lost
}

// losses derives from the events whether acknowledged writes may be lost.
type losses struct {
	sync.Mutex // precedes machine.mu and world.state
	episode
	known    map[replica]*knowledge
	launched map[*machine]time.Time
	excuse   func(since time.Time) // excepts writes from rule 1; nil if nothing is ever excused
}

func newLosses() *losses {
	return &losses{episode: episode{forgot: map[*machine]bool{}}, known: map[replica]*knowledge{}, launched: map[*machine]time.Time{}}
}

// allow makes a broken assumption an excuse.
func (l *losses) allow(excuse func(since time.Time)) {
	l.Lock()
	defer l.Unlock()
	l.excuse = excuse
}

// noteForgetting records that a server returns to its state at a time.
func (w *world) noteForgetting(s *machine, to time.Time) {
	l := w.losses
	l.Lock()
	defer l.Unlock()
	w.sampleLocked()
	l.forgot[s.identity()] = true
	if l.from.IsZero() || to.Before(l.from) {
		l.from = to
	}
	l.forks = nil // they may be forgotten too
}

// noteLaunch records that a process starts.
func (w *world) noteLaunch(s *machine) {
	l := w.losses
	l.Lock()
	defer l.Unlock()
	l.launched[s] = time.Now()
	if l.forgot[s.identity()] && l.returned.IsZero() {
		l.returned = time.Now()
	}
}

// noteErasure records that a server no longer has to remember anything.
func (w *world) noteErasure(s *machine) {
	w.losses.Lock()
	defer w.losses.Unlock()
	for _, p := range w.config.Partitions() {
		delete(w.losses.known, replica{s, p})
	}
	for _, f := range w.losses.forks {
		f.witnesses = slices.DeleteFunc(f.witnesses, func(at replica) bool { return at.machine == s })
	}
}

// mayHaveForgottenVotes reports whether a server may vote twice in a term.
func (w *world) mayHaveForgottenVotes() bool {
	w.losses.Lock()
	defer w.losses.Unlock()
	return len(w.losses.forgot) > 0
}

// mayHaveLostWrites reports whether an assumption is broken, and the operator has not dealt with that yet.
func (w *world) mayHaveLostWrites() bool {
	w.losses.Lock()
	defer w.losses.Unlock()
	return w.losses.resume != nil
}

// sample records what the running servers know to be committed.
func (w *world) sample() {
	w.losses.Lock()
	defer w.losses.Unlock()
	w.sampleLocked()
}

func (w *world) sampleLocked() {
	l := w.losses
	for _, s := range w.all[:maxServers] {
		for _, p := range w.config.Partitions() {
			at := replica{s, p}
			l.known[at] = cmp.Or(l.known[at], new(knowledge))
			l.known[at].update(at)
		}
	}
	for _, f := range l.forks {
		known := l.known[f.leader].committed
		f.committed = f.committed || known[0] == f.term && known[1] > f.base[1]
	}
}

func (k *knowledge) update(at replica) {
	r := at.instance()
	if r == nil || r.CommitIndex() == 0 {
		return
	}
	last := lastEntryOf(r)
	k.committed = position{last[0], r.CommitIndex()}
	if r != k.raft || at.hadRecentDiskFault() {
		k.raft, k.pending = r, nil
	} else if k.last[0] == last[0] && k.last[1] <= r.AppliedIndex() { // raft reports only the term of its last entry
		k.pending = append(k.pending, sighting{k.last, time.Now()})
	}
	k.last = position(last)
	for len(k.pending) > 0 && time.Since(k.pending[0].at) >= recordTime {
		k.recorded, k.pending = k.pending[0].position, k.pending[1:]
	}
}

// noteElection is called when a server has won an election, before it appends an entry.
func (w *world) noteElection(leader replica) {
	l := w.losses
	l.Lock()
	defer l.Unlock()
	r := leader.instance()
	if len(l.forgot) == 0 || l.excuse == nil || r == nil {
		return
	}
	w.sampleLocked()
	f := &fork{leader: leader, base: position(lastEntryOf(r)), term: r.CurrentTerm()}
	if !w.breaksAssumptionLocked(f) && !w.hasUnseenTwins() {
		return
	}
	w.Note("%s leads %s from entry %v: acknowledged writes may be lost", leader.name, leader.partition, f.base)
	w.Count("elections that may lose writes")
	for at, k := range l.known {
		if at.partition == leader.partition && k.recorded.after(f.base) {
			f.witnesses = append(f.witnesses, at)
		}
	}
	l.forks = append(l.forks, f)
	if l.resume == nil {
		l.resume = w.load.Load().Recovering()
	}
}

// breaksAssumptionLocked reports whether the winner of an election lacks committed entries, and could not have received them.
func (w *world) breaksAssumptionLocked(f *fork) (lacks bool) {
	l := w.losses
	deadline := l.returned.Add(baddisk.VoterWait)
	for at, k := range l.known {
		if at.partition != f.leader.partition || !k.committed.after(f.base) {
			continue
		}
		lacks = true
		if !w.remembersLocked(at.machine) {
			continue
		}
		runs := at.instance() != nil && !at.hadRecentDiskFault() && l.launched[at.machine].Before(deadline.Add(-time.Second))
		if time.Now().Before(deadline) || runs && w.connectedSince([]*machine{at.machine, f.leader.machine}, l.returned) {
			return false
		}
	}
	return lacks
}

// remembersLocked reports whether a machine is a member whose store has all that it has applied.
func (w *world) remembersLocked(s *machine) bool {
	return slices.Contains(w.members(), s) && !w.losses.forgot[s] && !s.isDamaged() && !s.abandoned.Load() && !s.removed.Load()
}

// witnesses returns the replicas that know of writes which a leader has replaced with its own.
func (w *world) witnesses() (all []replica) {
	l := w.losses
	l.Lock()
	defer l.Unlock()
	w.sampleLocked()
	for _, f := range l.forks {
		for _, at := range f.witnesses {
			if f.committed && w.remembersLocked(at.machine) {
				all = append(all, at)
			}
		}
	}
	return all
}
