// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package baddisk

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// This file has every exception to the four rules. docs/design/guarantees.md states each with its reason. Rule 1 has none.

// voterWait extends rule 2 for the first write after a power cut. It counts from the start of the witness, which also waits
// for an absent voter, and without which there may be no majority.
const voterWait = 5 * time.Second

// lacksMajority is the condition of rule 2, until the power cut: the peer is down, and neither disk of the victim takes writes.
func (c Cell) lacksMajority() bool {
	// A journal is preallocated, but among stores the side disk also has the second partition's log, which is not.
	refuses := c.Fault.Blocks() || (c.Fault == Full && c.Mode == options.AmongStores)
	return c.PeerDown && c.Failover && c.Disk == Side && refuses
}

// leavesNoTrace excepts from rule 3 the states that a healthy disk can be in too, and files that nothing depends on.
func (c Cell) leavesNoTrace() bool {
	looksOlder := c.Fault == IgnoredFlushes || (c.Fault == Deleted && c.File == checksum)
	inPlace := c.Fault == FlippedBit || c.Fault == ReadError
	// A start and a failback overwrite both slots of the fence, of which a power cut may have torn one.
	looksTorn := c.File == fence && inPlace && (c.PowerCut || c.Failover)
	// No record is read again once the data disk has caught up.
	obsolete := c.File == journal && inPlace && c.Failover && !c.PowerCut
	return looksOlder || looksTorn || obsolete || c.File.Disposable
}

// needsOperator excepts from rule 4 a store that cannot prove at a start whose it is.
func (c Cell) needsOperator() bool { return c.File == identity && c.PowerCut }
