// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/raftkey"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

func (m *machine) vote(term uint64, candidate string) error {
	return m.log.SetAll(map[string][]byte{raftkey.LastVoteCandidate: []byte(candidate)}, map[string]uint64{raftkey.CurrentTerm: term, raftkey.LastVoteTerm: term})
}

func voteOf(l *Log) string {
	term, _ := l.GetUint64([]byte(raftkey.CurrentTerm))
	voted, _ := l.GetUint64([]byte(raftkey.LastVoteTerm))
	candidate, _ := l.Get([]byte(raftkey.LastVoteCandidate))
	return fmt.Sprintf("term %d, voted for %s in %d", term, candidate, voted)
}

// A batchStore counts the calls of SetAll.
type batchStore struct {
	Store
	calls *atomic.Int32
}

func (s batchStore) SetAll(values map[string][]byte, numbers map[string]uint64) (err error) {
	s.calls.Add(1)
	for k, v := range values {
		err = errors.Join(err, s.Set([]byte(k), v))
	}
	for k, n := range numbers {
		err = errors.Join(err, s.SetUint64([]byte(k), n))
	}
	return err
}

func TestSetAllIsOneWrite(t *testing.T) {
	var calls atomic.Int32
	inBubble(t, func(t *testing.T, m *machine) {
		if err := m.vote(1, "a"); err != nil || calls.Load() != 1 {
			t.Errorf("%v, with %d calls on the primary", err, calls.Load())
		}
		time.Sleep(time.Second)
		m.stall.Hang(onData, vfstest.Before)
		m.faults.Trace(vfstest.Match{Kind: vfstest.SyncData, Name: "*.jnl"})
		if err, syncs := m.vote(2, "b"), m.faults.TakeTrace(); err != nil || len(syncs) != 1 {
			t.Errorf("%v, with the syncs %v", err, syncs)
		}
		if err := m.vote(1, "c"); !errors.Is(err, ErrOlderTerm) {
			t.Errorf("got %v, want ErrOlderTerm", err)
		}
		m.restart(vfstest.LoseAll())
		if got := voteOf(m.log); got != "term 2, voted for b in 2" {
			t.Error(got)
		}
	}, func(c *Config) {
		open := c.Open
		c.Open = func() (Store, error) {
			s, err := open()
			return batchStore{s, &calls}, err
		}
	})
}

// Even if the primary cannot store several keys atomically, no power failure leaves a vote for the old candidate in the new
// term, or another vote in a term that is still current.
func TestSetAllCrashes(t *testing.T) {
	inBubble(t, func(t *testing.T, m *machine) {
		if err := m.vote(1, "a"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		var crashes []*vfstest.Mem
		m.faults.OnChange(func(step int, _ vfstest.Op) { crashes = append(crashes, m.mem.CrashClone(vfstest.Tear(uint64(step)))) })
		if err := m.vote(2, "b"); err != nil {
			t.Fatal(err)
		}
		m.faults.OnChange(nil)
		var got []string
		for _, mem := range append(crashes, m.mem.CrashClone(vfstest.LoseAll())) {
			m.stop()
			m.use(mem)
			m.start()
			if vote := voteOf(m.log); !slices.Contains(got, vote) {
				got = append(got, vote)
			}
		}
		want := []string{"term 1, voted for a in 1", "term 2, voted for a in 1", "term 2, voted for b in 1", "term 2, voted for b in 2"}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
