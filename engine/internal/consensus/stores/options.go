// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// Store is one store of the node.
type Store struct {
	Path string
	// ID must match the identity file. If it is empty, the file's ID is used.
	ID    string
	Attrs []string
}

// Failover is wal_failover: where a store's log writes while its disk hangs.
type Failover struct {
	Mode string // side-disk | among-stores | disabled
	Path string // for side-disk: an existing directory on a separate disk
	// PrevPaths are directories that logs failed over to before. Their journals are replayed at the start, and not used
	// afterwards.
	PrevPaths []string
	// JournalFileSize and JournalBudget limit a log's journal on the side disk, in bytes. 0 selects the default file
	// size of package failover, and a journal that may fill the side disk up to a reserve.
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
	Fatal func(error)
	// Dispensable reports whether the other servers are known to keep a healthy quorum without this one. Until then, a log
	// continues on its side disk beyond storage.max_sync_duration. It may block until ctx is done.
	Dispensable func(ctx context.Context) bool
	Logger      hclog.Logger
}
