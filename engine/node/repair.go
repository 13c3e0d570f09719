// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/repair"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/replica"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/stores"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A corruptPartition is the error of a start that found a corrupt file in the partition of a store.
type corruptPartition struct {
	store int
	file  *vfs.CorruptError
}

func (e *corruptPartition) Error() string   { return e.file.Error() }
func (e *corruptPartition) Unwrap() []error { return []error{ErrLogDamaged, e.file} }

// repairStopped repairs a corrupt partition of a node that is not running. See repair.Stopped.
func repairStopped(ctx context.Context, cfg Config, corrupt *corruptPartition, first repair.Method) (repair.Method, error) {
	n := &Node{cfg: cfg, log: cfg.Logger, front: frontend.New(cfg.frontend())}
	defer n.front.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	clock := stores.NewDeadline(cfg.OpenTimeout + askTimeout)
	var method repair.Method
	done := make(chan error, 1) // buffered: the caller may be gone
	go func() {
		var err error
		method, err = n.lockAndRepair(ctx, clock, corrupt, first)
		done <- err
	}()
	for abort := cfg.AbortRepair; ; abort = nil {
		select {
		case err := <-done:
			clock.Stop()
			return method, err
		case <-abort:
			cancel()
		case <-clock.Expired():
			return first, fmt.Errorf("%w: one of the disks of %s does not respond", failover.ErrHung, cfg.paths())
		}
	}
}

func (n *Node) lockAndRepair(ctx context.Context, clock *stores.Deadline, corrupt *corruptPartition, first repair.Method) (_ repair.Method, err error) {
	set, err := stores.Lock(n.storeOptions())
	if err != nil {
		return first, err
	}
	defer func() { err = errors.Join(err, set.Unlock(ctx)) }()
	n.front.SetSettings(set.CachedSettings())
	if err := n.front.ListenPeers(); err != nil {
		return first, err
	}
	server := repair.Stopped{
		Stores: set, Partitions: len(n.cfg.Stores), Servers: n.cfg.Servers, Mux: n.front.Mux(),
		Clock: clock, Wait: n.cfg.RepairWait, Logger: n.log,
	}
	return server.Repair(ctx, corrupt.store, corrupt.file, first)
}

// askTimeout is longer than a request to the other servers can take.
const askTimeout = 10 * time.Second

// activeSettings returns the cluster's settings. Until the replica has caught up, its state machine may be outdated, so
// the cached settings are returned instead.
func (n *Node) activeSettings(defaultPartition *replica.Replica) kv.Settings {
	if defaultPartition.Status().CaughtUp {
		return defaultPartition.State().Settings()
	}
	return kv.Settings{Set: n.stores.CachedSettings()}
}
