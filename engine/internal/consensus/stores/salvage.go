// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
)

// Salvage opens what is left of the i-th store's log, which must not be open. The caller must close it.
func (set *Set) Salvage(i int) (logstore.Salvage, error) {
	return logstore.OpenSalvage(set.ClosedLog(i).Dir, logstore.Options{WALSegmentSizeMB: set.cfg.LogStore.WAL.SegmentSizeMB})
}

// Pending opens the journals of the i-th store's log, which must not be open. The caller must close them.
func (set *Set) Pending(i int, progress func()) (*failover.Pending, error) {
	cfg := &set.cfg
	log := set.ClosedLog(i)
	return failover.OpenPending(failover.Config{
		FS: cfg.Disks.FS(log.Dir), Dir: log.Dir, Previous: append(cfg.previousSides(i), cfg.sidePath(i)),
		Cluster: cfg.ClusterID, Node: cfg.NodeID, Store: log.Identity.StoreID, Partition: log.Partition,
		JournalFileSize: cfg.Failover.JournalFileSize, JournalBudget: cfg.Failover.JournalBudget, MemoryBudget: memoryBudget,
		Progress: progress,
	})
}
