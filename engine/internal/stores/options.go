// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// Store is one store of the node.
type Store struct {
	Path string
	// ID must be that of the identity file; empty takes the file's.
	ID    string
	Attrs []string
}

// Failover is wal_failover: where a store's log writes while its disk hangs.
type Failover struct {
	Mode string // side-disk | among-stores | disabled
	Path string // of side-disk: a directory that exists, on a disk of its own
	// PrevPaths are directories that logs were failing over to before. What
	// they hold is brought into the log at start, and they are forgotten.
	PrevPaths []string
	// JournalFileSize and JournalBudget bound what a log may hold on its side,
	// in bytes; 0: package failover's defaults.
	JournalFileSize, JournalBudget int64
}

// Options configure a Set.
type Options struct {
	Cluster, ClusterID, Node, NodeID string
	Stores                           []Store
	Failover                         Failover
	LogStore                         options.RaftLogStore
	ConvertLog                       bool
	// MaxSyncDefault is storage.max_sync_duration while the cluster does not set it; 0 selects the built-in default.
	MaxSyncDefault time.Duration
	OpenTimeout    time.Duration
	Disks          Disks
	// Fatal is called when a disk has hung for too long. The node must exit.
	Fatal  func(error)
	Logger hclog.Logger
}
