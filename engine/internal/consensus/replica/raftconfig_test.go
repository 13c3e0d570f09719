// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

// unreadable is a log with one entry that cannot be read.
type unreadable struct {
	*raft.InmemStore
	entry uint64
}

var errUnreadable = errors.New("corrupt frame header")

func (u unreadable) GetLog(index uint64, log *raft.Log) error {
	if index == u.entry {
		return errUnreadable
	}
	return u.InmemStore.GetLog(index, log)
}

// An unreadable entry makes the start fail with an error instead of a panic.
func TestDamagedLog(t *testing.T) {
	store := raft.NewInmemStore()
	for i := range uint64(3) {
		if err := store.StoreLog(&raft.Log{Index: i + 1, Term: 1, Type: raft.LogNoop}); err != nil {
			t.Fatal(err)
		}
	}
	cfg := contract.Timing{HeartbeatTimeout: time.Second, ElectionTimeout: time.Second, LeaderLeaseTimeout: time.Second,
		CommitTimeout: time.Second, SnapshotInterval: time.Second, TrailingLogs: 1}
	_, trans := raft.NewInmemTransport("")
	_, err := newRaft(raftConfig(&cfg, "a", hclog.NewNullLogger()), &fsm{}, unreadable{store, 2}, store, raft.NewInmemSnapshotStore(), trans)
	if !errors.Is(err, contract.ErrLogDamaged) || !errors.Is(err, errUnreadable) {
		t.Errorf("got %v", err)
	}
}
