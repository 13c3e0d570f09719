// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
)

// forgetfulLog returns no entry, so that only cached ones can be read.
type forgetfulLog struct {
	raft.LogStore
	err error
}

func (l *forgetfulLog) StoreLogs([]*raft.Log) error    { return l.err }
func (l *forgetfulLog) DeleteRange(_, _ uint64) error  { return l.err }
func (l *forgetfulLog) GetLog(uint64, *raft.Log) error { return raft.ErrLogNotFound }

func cachedIndexes(c *Cache) (indexes []uint64) {
	for index := range uint64(10) {
		var e raft.Log
		if c.GetLog(index, &e) == nil {
			indexes = append(indexes, e.Index)
		}
	}
	return indexes
}

// TestCacheEvicts fails without the limit in bytes.
func TestCacheEvicts(t *testing.T) {
	for _, tc := range []struct {
		name         string
		size         int
		applied      uint64
		stored, want []uint64
	}{
		{"small entries", 1, 5, []uint64{1, 2, 3, 4, 5}, []uint64{2, 3, 4, 5}},
		{"large entries", cacheBytes / 2, 5, []uint64{1, 2, 3, 4, 5}, []uint64{4, 5}},
		{"some are not applied", cacheBytes, 3, []uint64{1, 2, 3, 4, 5}, []uint64{3, 4, 5}},
		{"none is applied", cacheBytes, 0, []uint64{1, 2, 3, 4, 5}, []uint64{2, 3, 4, 5}},
		{"larger than the cache", cacheBytes + 1, 9, []uint64{1, 2}, nil},
		{"a replaced suffix", 1, 0, []uint64{1, 2, 3, 2}, []uint64{2}},
		{"a gap", 1, 0, []uint64{1, 2, 7, 8}, []uint64{7, 8}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := NewCache(&forgetfulLog{}, 4, func() uint64 { return tc.applied })
			data := make([]byte, tc.size)
			for _, index := range tc.stored {
				if err := c.StoreLog(&raft.Log{Index: index, Data: data}); err != nil {
					t.Fatal(err)
				}
			}
			if diff := cmp.Diff(tc.want, cachedIndexes(c)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestCacheHasOnlyStoredEntries(t *testing.T) {
	log := &forgetfulLog{}
	c := NewCache(log, 4, func() uint64 { return 0 })
	if err := errors.Join(c.StoreLog(&raft.Log{Index: 1}), c.DeleteRange(1, 1)); err != nil {
		t.Fatal(err)
	}
	log.err = errors.New("the disk has failed")
	if err := c.StoreLog(&raft.Log{Index: 2}); !errors.Is(err, log.err) {
		t.Errorf("got %v, want %v", err, log.err)
	}
	if got := cachedIndexes(c); got != nil {
		t.Errorf("the cache has the entries %v, which the log lacks", got)
	}
}
