// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/raftkey"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// TestTermsAreAnsweredInOrder stores two terms from two goroutines while the primary is late. In raft, each goroutine
// caches its term when its call returns. The newer term must return a whole sync after the older one, as with a plain
// store, so that the cache ends up with the newer term.
//
// It fails if both terms share one journal write and are acknowledged together.
func TestTermsAreAnsweredInOrder(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		m.stall.Hang(onData, vfstest.Before)
		var at [2]time.Time
		var both sync.WaitGroup
		for i := range at {
			both.Go(func() {
				if err := m.log.SetUint64([]byte(raftkey.CurrentTerm), 5+uint64(i)); err != nil {
					t.Error(err)
				}
				at[i] = time.Now()
			})
			synctest.Wait()
		}
		both.Wait()
		if between := at[1].Sub(at[0]); between < sideSync {
			t.Errorf("term 6 was acknowledged %v after term 5, want at least one side disk sync (%v)", between, sideSync)
		}
	})
}

// TestTermsDoNotGoBack checks that neither the current term nor the term of the last vote can decrease, even after a
// restart. Other keys may decrease, and storing the same term again is allowed.
//
// It fails without the comparison.
func TestTermsDoNotGoBack(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		set := func(key string, n uint64) error { return m.log.SetUint64([]byte(key), n) }
		for _, key := range []string{raftkey.CurrentTerm, raftkey.LastVoteTerm, "other"} {
			if err := errors.Join(set(key, 6), set(key, 6)); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 {
			for _, key := range []string{raftkey.CurrentTerm, raftkey.LastVoteTerm} {
				if err := set(key, 5); !errors.Is(err, ErrOlderTerm) {
					t.Errorf("%s went from 6 to 5: %v", key, err)
				}
				if n, err := m.log.GetUint64([]byte(key)); n != 6 || err != nil {
					t.Errorf("%s is %d, %v", key, n, err)
				}
			}
			if err := set("other", 5); err != nil {
				t.Error(err)
			}
			m.restart(vfstest.LoseAll())
		}
	})
}

// TestRaftReadsNoDisk checks that raft starts, votes for itself and becomes leader without reading the primary's stable
// store after Open. A vote therefore never waits for a hung disk.
//
// It fails without readStable.
func TestRaftReadsNoDisk(t *testing.T) {
	var reads atomic.Int32
	r := newRig(t, func(c *Config) {
		open := c.Open
		c.Open = func() (Store, error) {
			s, err := open()
			return &readCounter{s, &reads}, err
		}
	})
	conf := raft.DefaultConfig()
	conf.LocalID, conf.Logger, conf.LogOutput = "z", hclog.NewNullLogger(), io.Discard
	conf.HeartbeatTimeout, conf.ElectionTimeout, conf.LeaderLeaseTimeout = 20*time.Millisecond, 20*time.Millisecond, 20*time.Millisecond
	snaps := raft.NewInmemSnapshotStore()
	addr, trans := raft.NewInmemTransport("")
	servers := raft.Configuration{Servers: []raft.Server{{ID: "z", Address: addr}}}
	if err := raft.BootstrapCluster(conf, r.log, r.log, snaps, trans, servers); err != nil {
		t.Fatal(err)
	}
	var terms []uint64
	for range 2 {
		reads.Store(0)
		r.crash()
		inOpen := reads.Load()
		node, err := raft.NewRaft(conf, &raft.MockFSM{}, r.log, r.log, snaps, trans)
		if err != nil {
			t.Fatal(err)
		}
		for !<-node.LeaderCh() { // until it leads
		}
		terms = append(terms, node.CurrentTerm())
		if err := node.Shutdown().Error(); err != nil {
			t.Error(err)
		}
		if n := reads.Load(); n != inOpen || inOpen == 0 {
			t.Errorf("the stable store of the primary was read %d times in Open and %d times since", inOpen, n-inOpen)
		}
	}
	if !slices.IsSorted(terms) || terms[0] == terms[1] {
		t.Errorf("it led in the terms %v", terms)
	}
	vote, err := r.log.Get([]byte(raftkey.LastVoteCandidate))
	if diff := cmp.Diff(string(addr), string(vote)); diff != "" || err != nil {
		t.Errorf("its last vote (-want +got): %s %v", diff, err)
	}
}

// A readCounter counts the reads of a stable store.
type readCounter struct {
	Store
	reads *atomic.Int32
}

func (s *readCounter) Get(key []byte) ([]byte, error) {
	s.reads.Add(1)
	return s.Store.Get(key)
}

func (s *readCounter) GetUint64(key []byte) (uint64, error) {
	s.reads.Add(1)
	return s.Store.GetUint64(key)
}
