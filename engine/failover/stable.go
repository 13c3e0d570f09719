// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/raftkey"
)

// Raft keeps its term and its vote in the stable store, and needs stronger guarantees than raft.StableStore documents.
//
// Raft first stores a term and then sets it in memory, both on its main loop and on the goroutine that handles
// heartbeats. If one journal write acknowledged two terms together, the goroutine that woke last would win. The server
// could then return to an older term and vote twice. Writes are therefore serialized here, and a term is never replaced
// by an older one.
//
// Raft also reads its previous vote on the main loop before it grants one. Its keys are cached from Open on, so that an
// election does not wait for a stalled primary.

// A stableValue is the cached result of reading a key.
type stableValue struct {
	value []byte // numbers are 8 bytes, big endian
	err   error  // the primary's error for a missing key
}

// readStable loads raft's keys into the cache.
func (l *Log) readStable() error {
	for _, key := range []string{raftkey.CurrentTerm, raftkey.LastVoteTerm, raftkey.LastVoteCandidate} {
		var v stableValue
		if key == raftkey.LastVoteCandidate {
			v.value, v.err = l.primary.store.Get([]byte(key))
		} else {
			var n uint64
			n, v.err = l.primary.store.GetUint64([]byte(key))
			v.value = binary.BigEndian.AppendUint64(nil, n)
		}
		// This error has no sentinel. Raft also recognizes it by its text.
		if v.err != nil && v.err.Error() != "not found" {
			return fmt.Errorf("reading %s from %s: %w", key, l.cfg.Dir, v.err)
		}
		l.mu.stable[key] = v
	}
	return nil
}

// Set durably stores a value.
func (l *Log) Set(key, value []byte) error {
	return l.SetAll(map[string][]byte{string(key): value}, nil)
}

// SetUint64 durably stores a number. It returns ErrOlderTerm if one of raft's terms would decrease.
func (l *Log) SetUint64(key []byte, n uint64) error {
	return l.SetAll(nil, map[string]uint64{string(key): n})
}

// SetAll stores values and numbers with one sync of the journal, and with one call on a primary that has a method of the
// same signature. They are durable when it returns. It stores nothing if it returns ErrOlderTerm.
//
// A crash may leave a prefix of them, in an order that is safe for raft: first the current term, and last the term of
// the vote, which makes the candidate valid.
func (l *Log) SetAll(values map[string][]byte, numbers map[string]uint64) error {
	l.setting <- struct{}{}
	defer func() { <-l.setting }()
	var ops []*op
	add := func(kind opKind, key string, value []byte) {
		o := newOp(kind)
		o.key, o.value = []byte(key), value
		ops = append(ops, o)
	}
	for key, value := range values {
		if _, both := numbers[key]; both {
			return fmt.Errorf("key %q cannot be set to both a value and a number", key)
		}
		add(opSet, key, slices.Clone(value))
	}
	for key, n := range numbers {
		if key == raftkey.CurrentTerm || key == raftkey.LastVoteTerm {
			if held, _ := l.GetUint64([]byte(key)); n < held {
				return fmt.Errorf("%w: %s is %d in %s, and cannot be set to %d", ErrOlderTerm, key, held, l.cfg.Dir, n)
			}
		}
		add(opSetUint64, key, binary.BigEndian.AppendUint64(nil, n))
	}
	if len(ops) == 0 {
		return nil
	}
	slices.SortFunc(ops, func(a, b *op) int {
		return cmp.Or(cmp.Compare(setRank(a.key), setRank(b.key)), bytes.Compare(a.key, b.key))
	})
	if err := l.submitTogether(ops); err != nil {
		return err
	}
	return l.wait(ops[len(ops)-1], 0)
}

func setRank(key []byte) int {
	switch string(key) {
	case raftkey.CurrentTerm:
		return -1
	case raftkey.LastVoteTerm:
		return 1
	}
	return 0
}

// submitTogether submits operations so that each disk receives them in one piece. The caller waits for the last one.
func (l *Log) submitTogether(ops []*op) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	lead := l.mu.tracker.last + 1
	for i, o := range ops {
		o.lead = lead
		if err := l.enqueueLocked(o, i == len(ops)-1); err != nil {
			return err
		}
	}
	l.dispatchLocked(ops[0].since)
	return nil
}

// Get returns a value, or the primary's error for a missing key.
func (l *Log) Get(key []byte) ([]byte, error) {
	if v, ok := l.cached(key); ok {
		return slices.Clone(v.value), v.err
	}
	primary, err := l.primary.acquire(l.stop)
	if err != nil {
		return nil, fmt.Errorf("key %q: %w", key, err)
	}
	defer l.primary.release()
	return primary.Get(key)
}

// GetUint64 returns a number, or what the primary returns for a missing key.
func (l *Log) GetUint64(key []byte) (uint64, error) {
	if v, ok := l.cached(key); ok {
		if v.err == nil && len(v.value) != 8 {
			return 0, fmt.Errorf("key %q holds %d bytes, not a number", key, len(v.value))
		}
		if v.err != nil {
			return 0, v.err
		}
		return beUint64(v.value), nil
	}
	primary, err := l.primary.acquire(l.stop)
	if err != nil {
		return 0, fmt.Errorf("key %q: %w", key, err)
	}
	defer l.primary.release()
	return primary.GetUint64(key)
}

func (l *Log) cached(key []byte) (stableValue, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	v, ok := l.mu.stable[string(key)]
	return v, ok
}
