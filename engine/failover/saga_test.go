// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/raftkey"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/walstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

var (
	sagaFrom  = flag.Uint64("saga-from", 0, "the first seed of TestSagas")
	sagaSeeds = flag.Uint64("saga-seeds", 0, "the number of its seeds; 0 runs a few")
)

// TestSagas runs random histories of the log in its production setup, over walstore on disks that lose power. It issues
// raft's operations while both disks hang, fail and recover, limits change, and some starts lack the side disk. After
// each restart, the log must match a prefix of the history that includes all acknowledged operations.
//
// By default only a few seeds run. To choose their number and the first seed:
//
//	go test -run TestSagas ./engine/failover -saga-seeds 2000 -saga-from 100
//
// It fails without either of the two repairs that walstore makes when it opens; see TestHalfMadeSegment and
// TestLostWriteBack.
func TestSagas(t *testing.T) {
	tier.Costly(t)
	few := uint64(60)
	if !tier.Has(tier.Long) {
		few = 20
	}
	for seed := *sagaFrom; seed < *sagaFrom+cmp.Or(*sagaSeeds, few); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { newSaga(t, seed).run() })
		})
	}
}

// A saga is one random history of one log, across several restarts.
type saga struct {
	t    *testing.T
	seed uint64
	rnd  *rand.Rand
	m    *machine

	// withoutSide makes the next start omit the side disk.
	withoutSide bool
	jump        bool // the next append skips indexes, as after a snapshot

	mu    sync.Mutex
	leads bool
	life  int // number of restarts; acknowledgements from a killed log are ignored
	trace []string
	loop  thread[chapter] // raft's main loop
	terms thread[uint64]  // the goroutine that stores newer terms
	first uint64          // first index as callers see it; compacted entries may reappear after a restart
}

// A thread models one of raft's goroutines. It has at most one operation in flight.
type thread[T any] struct {
	asked []T // the state after each operation; asked[0] is the initial state
	acked int // index in asked of the newest acknowledged operation
	busy  bool
}

func (th *thread[T]) now() T { return th.asked[len(th.asked)-1] }

// A chapter is a log and the vote of its server.
type chapter struct {
	origin uint64 // index of logs[0], or of the next entry
	logs   []string
	vote   string
}

func (c chapter) last() uint64 { return c.origin + uint64(len(c.logs)) - 1 }

func (c chapter) String() string {
	return fmt.Sprintf("%d:%s vote %q", c.origin, strings.Join(c.logs, ","), c.vote)
}

func newSaga(t *testing.T, seed uint64) *saga {
	s := &saga{t: t, seed: seed, rnd: rand.New(rand.NewPCG(seed, 99)), first: 1}
	s.loop.asked, s.terms.asked = []chapter{{origin: 1}}, []uint64{0}
	s.m = newMachine(t, vfstest.NewMem(walDir, sideRoot), func(c *Config) {
		fsys, mem := c.FS, s.m.mem
		c.Open = func() (Store, error) {
			if seed%3 > 0 { // as package logstore does
				mem.DropCache(walDir)
			}
			return walstore.OpenOn(fsys, walDir, 1<<20, vfstest.NewMetaStore(fsys))
		}
		c.JournalFileSize, c.JournalBudget = 12<<10, 8*12<<10
		c.CompactionPiece = 2
		c.MaxSync = 10 * time.Hour
		c.Leader = func() bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.leads
		}
		if s.withoutSide {
			c.Side, c.Previous = nil, []string{sideRoot}
		}
	})
	if seed%2 == 0 { // else all syncs are equally fast
		s.m.slow(func(op vfstest.Op) time.Duration {
			if op.Kind&vfstest.Syncs == 0 {
				return 0
			}
			return time.Duration(1+(uint64(op.Off)+uint64(len(op.Path))*7+seed)%5) * time.Millisecond
		})
	}
	return s
}

func (s *saga) run() {
	defer s.m.shutdown()
	s.m.start()
	var events []func(*saga)
	for _, e := range sagaEvents {
		events = append(events, slices.Repeat([]func(*saga){e.happen}, e.weight)...)
	}
	for range 90 {
		synctest.Wait()
		events[s.rnd.IntN(len(events))](s)
		if s.rnd.IntN(3) > 0 {
			time.Sleep(time.Duration(s.rnd.IntN(60)) * time.Millisecond)
		}
		if s.rnd.IntN(12) == 0 {
			time.Sleep(5 * time.Second)
		}
	}
	s.restart()
}

func (s *saga) note(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.trace = append(s.trace, fmt.Sprintf(format, args...))
}

func (s *saga) fatalf(format string, args ...any) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.t.Fatalf("%s\nwhat happened: %s\nagain: go test -run TestSagas ./engine/failover -saga-seeds 1 -saga-from %d",
		fmt.Sprintf(format, args...), strings.Join(s.trace, "; "), s.seed)
}

// ask starts call on a thread and records next as the resulting state. It returns once all goroutines are blocked. An
// append that fails with ErrStalled restores the previous state.
func ask[T any](s *saga, th *thread[T], what string, next T, call func(*Log) error) {
	s.mu.Lock()
	before, at, life, log := th.now(), len(th.asked), s.life, s.m.log
	th.asked, th.busy = append(th.asked, next), true
	s.trace = append(s.trace, what)
	s.mu.Unlock()
	go func() {
		err := call(log)
		s.mu.Lock()
		defer s.mu.Unlock()
		if life != s.life {
			return
		}
		s.trace = append(s.trace, fmt.Sprintf("%s: %v", what, err))
		switch th.busy = false; {
		case err == nil:
			th.acked = max(th.acked, at)
		case errors.Is(err, ErrStalled):
			th.asked = append(th.asked, before)
		}
	}()
	synctest.Wait()
}

// restart stops the process, cleanly or by a power failure, and checks the recovered state, from which the saga then
// continues.
func (s *saga) restart() {
	s.t.Helper()
	synctest.Sleep(time.Duration(s.rnd.IntN(30)) * time.Millisecond)
	clean := s.rnd.IntN(4) == 0
	if clean {
		s.m.stall.Release()
		s.m.faults.Clear()
		for s.waits() {
			synctest.Sleep(time.Second)
		}
		s.m.stop()
	}
	s.mu.Lock()
	s.life++
	s.mu.Unlock()
	policy := []vfstest.Policy{vfstest.LoseAll(), vfstest.KeepAll(), vfstest.Tear(s.rnd.Uint64()), vfstest.Tear(s.rnd.Uint64())}[s.rnd.IntN(4)]
	if clean {
		s.m.use(s.m.mem.CrashClone(policy))
	} else {
		s.m.powerCut(policy)
	}
	s.withoutSide = s.rnd.IntN(6) == 0
	s.note("RESTART: stopped %v, %v, without the side %v", clean, policy, s.withoutSide)
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	if err := s.m.open(ctx); err != nil {
		s.fatalf("the log does not start: %v", err)
	}
	s.judge()
}

func (s *saga) waits() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.loop.busy || s.terms.busy
}

// judge checks that the recovered log is one of the permitted states, and resets the history to that state.
func (s *saga) judge() {
	s.t.Helper()
	got := chapter{}
	got.origin, _ = s.m.log.FirstIndex()
	last, _ := s.m.log.LastIndex()
	for i := got.origin; i <= last && last > 0; i++ {
		var e raft.Log
		if err := s.m.log.GetLog(i, &e); err != nil {
			s.fatalf("entry %d: %v", i, err)
		}
		got.logs = append(got.logs, string(e.Data))
	}
	vote, _ := s.m.log.Get([]byte(raftkey.LastVoteCandidate)) // "" if missing
	got.vote = string(vote)
	term, _ := s.m.log.GetUint64([]byte(raftkey.CurrentTerm)) // 0 if missing

	may := s.loop.asked[s.loop.acked:]
	at := slices.IndexFunc(may, func(c chapter) bool { return s.isValidRecovery(got, c) })
	if at < 0 {
		s.fatalf("the restarted log is %v\nacknowledged: %v\nsubmitted since: %v", got, may[0], may[1:])
	}
	if may := s.terms.asked[s.terms.acked:]; !slices.Contains(may, term) {
		s.fatalf("the restarted server is in term %d, and was acknowledged %d of %v", term, may[0], may)
	}
	if len(got.logs) == 0 {
		got.origin = may[at].origin
	}
	s.loop, s.terms, s.first = thread[chapter]{asked: []chapter{got}}, thread[uint64]{asked: []uint64{term}}, got.origin
}

// isValidRecovery reports whether got is a valid result of recovering want. Compacted entries may reappear.
func (s *saga) isValidRecovery(got, want chapter) bool {
	switch {
	case got.vote != want.vote:
		return false
	case len(got.logs) == 0 || len(want.logs) == 0:
		return len(got.logs) == len(want.logs)
	case got.origin < want.origin || got.origin > want.last():
		return false
	case got.origin > s.first && want.origin == s.loop.now().origin:
		return false // more entries were compacted than requested
	}
	return slices.Equal(got.logs, want.logs[got.origin-want.origin:])
}
