// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
)

// A primaryStore is the wrapped store, which is replaced after an error (reopen.go). It knows nothing about the side disk.
//
// It has one writer at a time: Open, then the applier, then Close. The writer reads the fields without the lock. Other
// goroutines use acquire, peek and readable.
type primaryStore struct {
	dir string // for error messages

	mu    sync.RWMutex  // held shared to read from store, and exclusively to replace it
	store Store         // nil while it is closed
	back  chan struct{} // set while store awaits its reopening; closed by reopened

	first, last uint64 // the bounds of store, or 0 if it is empty; for the writer only

	corruption error         // why store was given up; set before corrupt is closed
	corrupt    chan struct{} // closed by giveUp
}

// acquire waits until the store is open, and keeps it open until release. It fails if the store is closed, and either it
// was given up or stop is closed.
func (p *primaryStore) acquire(stop <-chan struct{}) (Store, error) {
	for {
		p.mu.RLock()
		if p.store != nil {
			return p.store, nil
		}
		back := p.back
		p.mu.RUnlock()
		select {
		case <-back:
		case <-p.corrupt:
			return nil, p.corruption
		case <-stop:
			return nil, ErrClosed
		}
	}
}

// release must follow each successful acquire.
func (p *primaryStore) release() { p.mu.RUnlock() }

// peek returns the store, or nil while it is closed. It does not keep the store open.
func (p *primaryStore) peek() Store {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.store
}

// readable reports whether acquire would succeed without waiting.
func (p *primaryStore) readable() bool {
	if !p.mu.TryRLock() {
		return false
	}
	defer p.mu.RUnlock()
	return p.store != nil
}

// closeFailed waits for all readers, and closes the store if it is open. New readers wait for reopened or giveUp.
func (p *primaryStore) closeFailed() error {
	p.mu.Lock()
	failed := p.store
	if failed != nil {
		p.store = nil
		p.back = make(chan struct{})
	}
	p.mu.Unlock()
	if failed == nil {
		return nil
	}
	return failed.Close()
}

// reopened installs a store after closeFailed, and wakes the waiting readers.
func (p *primaryStore) reopened(store Store, first, last uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.store = store
	p.first = first
	p.last = last
	close(p.back)
	p.back = nil
}

// giveUp records that the store will not be reopened, so that no reader waits for that. It may be called once.
func (p *primaryStore) giveUp(corruption error) {
	p.corruption = corruption
	close(p.corrupt)
}

// close waits for all readers, and closes the store permanently.
func (p *primaryStore) close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.store == nil {
		return nil
	}
	err := p.store.Close()
	p.store = nil
	return err
}

// apply executes one operation on the primary. Operations are idempotent, so it may be repeated after an error.
func (p *primaryStore) apply(o *op, entries []*raft.Log) error {
	if p.store == nil {
		return errors.New("the primary is not open")
	}
	switch o.kind {
	case opAppend:
		if err := p.removeFrom(entries[0].Index); err != nil {
			return err
		}
		// boltdb would silently accept an append that leaves a gap.
		if p.last != 0 && entries[0].Index != p.last+1 {
			return inFile(p.dir, gapAfter(p.last, entries[0].Index))
		}
		if err := p.store.StoreLogs(entries); err != nil {
			return err
		}
		if p.first == 0 {
			p.first = entries[0].Index
		}
		p.last = entries[len(entries)-1].Index
		return nil
	case opTruncate:
		return p.removeFrom(o.index)
	case opReset:
		return p.removeFrom(0)
	case opSet:
		return p.store.Set(o.key, o.value)
	case opSetUint64:
		return p.store.SetUint64(o.key, beUint64(o.value))
	}
	return fmt.Errorf("operation %d has the unknown kind %d", o.seq, o.kind)
}

// applySets runs the operations of one SetAll on the primary.
func (p *primaryStore) applySets(ops []*op) error {
	setter, ok := p.store.(batchSetter)
	if !ok {
		for _, o := range ops {
			if err := p.apply(o, nil); err != nil {
				return err
			}
		}
		return nil
	}
	values, numbers := map[string][]byte{}, map[string]uint64{}
	for _, o := range ops {
		if o.kind == opSet {
			values[string(o.key)] = o.value
		} else {
			numbers[string(o.key)] = beUint64(o.value)
		}
	}
	return setter.SetAll(values, numbers)
}

// A batchSetter is a Store that writes several keys in one transaction.
type batchSetter interface {
	SetAll(values map[string][]byte, numbers map[string]uint64) error
}

// lastKept returns the last index that the primary must still have if o fails partway.
func (p *primaryStore) lastKept(o *op) uint64 {
	switch o.kind {
	case opAppend:
		return min(p.last, o.firstIndex()-1)
	case opTruncate:
		return min(p.last, o.index-1)
	case opReset:
		return 0
	case opSet, opSetUint64:
	}
	return p.last
}

// removeFrom removes the primary's suffix from index on.
func (p *primaryStore) removeFrom(index uint64) error {
	if p.last == 0 || index > p.last {
		return nil
	}
	low := max(index, p.first)
	if err := p.store.DeleteRange(low, p.last); err != nil {
		return err
	}
	if low == p.first {
		p.first = 0
		p.last = 0
	} else {
		p.last = low - 1
	}
	return nil
}

// compacted records that the entries up to high were removed.
func (p *primaryStore) compacted(high uint64) {
	p.first = high + 1
	if high == p.last {
		p.first = 0
		p.last = 0
	}
}

// bounds returns a store's first and last index.
func bounds(s raft.LogStore) (first, last uint64, err error) {
	if first, err = s.FirstIndex(); err != nil {
		return 0, 0, err
	}
	if last, err = s.LastIndex(); err != nil {
		return 0, 0, err
	}
	return first, last, nil
}
