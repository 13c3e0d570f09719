// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/raftkey"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// sagaEvents lists the events of a saga with their relative frequencies. An event that is not possible in the current
// state does nothing.
var sagaEvents = []struct {
	weight int
	happen func(*saga)
}{
	{7, (*saga).append},
	{2, (*saga).storeTerm},
	{1, (*saga).vote},
	{2, (*saga).truncate},
	{1, (*saga).installSnapshot},
	{2, (*saga).compact},
	{2, func(s *saga) { s.hang("data", onData) }},
	{1, func(s *saga) { s.hang("side", onSide) }},
	{1, (*saga).fault},
	{3, (*saga).heal},
	{1, (*saga).turnLeader},
	{1, (*saga).setLimits},
	{1, (*saga).setHedge},
	{2, (*saga).restart},
}

// idle returns the log as its callers see it, and whether raft's main loop is free to start an operation.
func (s *saga) idle() (now chapter, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now = s.loop.now()
	now.logs = slices.Clone(now.logs)
	return now, !s.loop.busy
}

func (s *saga) append() {
	log, ok := s.idle()
	if !ok {
		return
	}
	from := log.last() + 1
	if len(log.logs) == 0 {
		if s.jump {
			log.origin += 100
			s.jump = false
		}
		from = log.origin
		s.first = from
	}
	long := ""
	if s.rnd.IntN(6) == 0 {
		long = strings.Repeat("z", 2000)
	}
	configures := s.rnd.IntN(8) == 0
	var entries []*raft.Log
	for i := range uint64(1 + s.rnd.IntN(3)) {
		text := fmt.Sprintf("%d.%d%s", len(s.trace), i, long)
		e := entry(from+i, s.terms.now()+1, text)
		if configures {
			e.Type = raft.LogConfiguration
		}
		entries = append(entries, e)
		log.logs = append(log.logs, text)
	}
	if !configures && s.rnd.IntN(2) == 0 {
		s.ahead(log, entries)
		return
	}
	ask(s, &s.loop, fmt.Sprintf("append %d+%d", from, len(entries)), log, func(l *Log) error {
		err := l.StoreLogs(entries)
		if configures && errors.Is(err, ErrStalled) {
			s.t.Errorf("an append with a configuration entry returned ErrStalled")
		}
		return err
	})
}

// ahead appends with StoreAhead. The main loop continues, and a goroutine records when the entries are durable.
func (s *saga) ahead(next chapter, entries []*raft.Log) {
	what := fmt.Sprintf("append %d+%d ahead", entries[0].Index, len(entries))
	errLater := errors.New("not known to be durable")
	ask(s, &s.loop, what, next, func(l *Log) error { return cmp.Or(l.StoreAhead(entries), errLater) })
	s.mu.Lock()
	at, life, log := len(s.loop.asked)-1, s.life, s.m.log
	s.mu.Unlock()
	go func() {
		err := log.AwaitDurable(entries[len(entries)-1].Index, nil)
		s.mu.Lock()
		defer s.mu.Unlock()
		if err == nil && life == s.life {
			s.loop.acked = max(s.loop.acked, at)
			s.trace = append(s.trace, what+": durable")
		}
	}()
	synctest.Wait()
}

// storeTerm stores a new term concurrently with the main loop, as raft's heartbeat handler does.
func (s *saga) storeTerm() {
	if s.mu.Lock(); s.terms.busy {
		s.mu.Unlock()
		return
	}
	term := s.terms.now() + 1
	s.mu.Unlock()
	ask(s, &s.terms, fmt.Sprintf("term %d", term), term, func(l *Log) error { return l.SetUint64([]byte(raftkey.CurrentTerm), term) })
}

func (s *saga) vote() {
	log, ok := s.idle()
	if !ok {
		return
	}
	log.vote = fmt.Sprintf("v%d", s.rnd.IntN(1000))
	ask(s, &s.loop, "vote "+log.vote, log, func(l *Log) error { return l.Set([]byte(raftkey.LastVoteCandidate), []byte(log.vote)) })
}

// truncate removes a suffix, as if it conflicted with a new leader's log.
func (s *saga) truncate() {
	log, ok := s.idle()
	if !ok || len(log.logs) == 0 || log.last() <= s.first {
		return
	}
	low, last := s.first+1+s.rnd.Uint64N(log.last()-s.first), log.last()
	log.logs = log.logs[:low-log.origin]
	ask(s, &s.loop, fmt.Sprintf("truncate %d", low), log, func(l *Log) error { return l.DeleteRange(low, last) })
}

// installSnapshot removes all entries. The log then continues at the next index or after a gap.
func (s *saga) installSnapshot() {
	log, ok := s.idle()
	if !ok || len(log.logs) == 0 {
		return
	}
	s.jump = s.rnd.IntN(2) == 0
	first, last := s.first, log.last()
	log.origin, log.logs = last+1, nil
	ask(s, &s.loop, "remove all", log, func(l *Log) error { return l.DeleteRange(first, last) })
}

// compact removes a prefix, which does not wait for either disk.
func (s *saga) compact() {
	log, ok := s.idle()
	if !ok || len(log.logs) == 0 || log.last() <= s.first {
		return
	}
	high := s.first + s.rnd.Uint64N(log.last()-s.first)
	s.note("compact to %d", high)
	if err := s.m.log.DeleteRange(s.first, high); err != nil {
		s.fatalf("%v", err)
	}
	s.first = high + 1
}

func (s *saga) hang(name string, disk vfstest.Match) {
	moment := vfstest.Moment(s.rnd.IntN(2))
	s.note("%s hangs (%v)", name, moment)
	s.m.stall.Hang(disk, moment)
}

func (s *saga) fault() {
	faults := []vfstest.Fault{
		{Match: vfstest.Match{Kind: vfstest.Write, Name: "*.wal"}, Err: syscall.EIO},
		{Match: vfstest.Match{Kind: vfstest.SyncData, Name: "*.wal"}, Err: syscall.EIO, Lost: true},
		{Match: vfstest.Match{Kind: vfstest.SyncData, Name: "wal-meta*"}, Err: syscall.EIO},
		{Match: vfstest.Match{Kind: vfstest.Write, Name: fenceName}, Err: syscall.EIO},
		{Match: vfstest.Match{Kind: vfstest.SyncData, Name: fenceName}, Err: syscall.EIO, Lost: true},
		{Match: vfstest.Match{Kind: vfstest.Write, Name: "*.jnl"}, Err: syscall.EIO},
		{Match: vfstest.Match{Kind: vfstest.SyncData, Name: "*.jnl"}, Err: syscall.EIO, Lost: true},
		{Match: vfstest.Match{Kind: vfstest.SyncDir}, Err: syscall.EIO},
		{Match: vfstest.Match{Kind: vfstest.Create, Name: "*.jnl.new"}, Err: syscall.ENOSPC},
		{Match: vfstest.Match{Kind: vfstest.Create, Under: dataDir}, Err: syscall.ENOSPC},
	}
	f := faults[s.rnd.IntN(len(faults))]
	f.Times = 1 + s.rnd.IntN(3)
	s.note("%d × %v %s%s: %v", f.Times, f.Kind, f.Under, f.Name, f.Err)
	s.m.faults.Add(f)
}

func (s *saga) heal() {
	s.note("the disks are healthy")
	s.m.stall.Release()
	s.m.faults.Clear()
}

func (s *saga) turnLeader() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leads = !s.leads
	s.trace = append(s.trace, fmt.Sprintf("it leads: %v", s.leads))
}

func (s *saga) setHedge() {
	hedge := []time.Duration{HedgeAuto, HedgeAtOnce, time.Millisecond}[s.rnd.IntN(3)]
	s.note("hedge %v", hedge)
	s.m.log.SetHedge(hedge)
}

func (s *saga) setLimits() {
	threshold := []time.Duration{DefaultThreshold, 20 * time.Hour}[s.rnd.IntN(2)]
	s.note("threshold %v", threshold)
	s.m.log.SetLimits(threshold, 0)
}
