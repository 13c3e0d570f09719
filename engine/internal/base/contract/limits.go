// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package contract

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Limits of the write path.
const (
	// MaxEntryBytes is the size limit of a log entry. One value of the maximum size fits, two do not.
	MaxEntryBytes = 1 << 20
	// MaxQueuedBytes limits the commands that wait on a leader, and those that wait for a connection to it.
	MaxQueuedBytes = 64 << 20
	// MaxOutstanding limits the writes in flight from one node to one partition. It is smaller than the window
	// in which the state machine recognizes a retry.
	MaxOutstanding = 1 << 16
)

var _ [MaxEntryBytes - kv.MaxValueBytes - kv.MaxKeyBytes - 1024]struct{} // the largest command fits into an entry

// FailAfter is how long a server may be unresponsive before its serfHealth check fails.
const FailAfter = 10 * time.Second
