// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package baddisk

import "time"

// This file has every exception to the four rules. docs/design/guarantees.md states each with its reason. Rule 1 has none.

// voterWait extends rule 2 after a power cut: a server that may have lost the end of its log waits for the other voters.
const voterWait = 5 * time.Second

// lacksMajority is the condition of rule 2, until the power cut: the peer is down, and neither disk of the victim takes writes.
func (c Cell) lacksMajority() bool {
	return c.PeerDown && c.Failover && c.Disk == Side && (c.Fault.Blocks() || c.Fault == Full)
}

// leavesNoTrace excepts from rule 3 the states that a healthy disk can be in too, and files that nothing depends on.
func (c Cell) leavesNoTrace() bool {
	looksOlder := c.Fault == IgnoredFlushes || (c.Fault == Deleted && c.File == checksum)
	// A start and a failback overwrite both slots of the fence, of which a power cut may have torn one.
	looksTorn := c.File == fence && (c.Fault == FlippedBit || c.Fault == ReadError) && (c.PowerCut || c.Failover)
	return looksOlder || looksTorn || c.File.Disposable
}

// needsOperator excepts from rule 4 a store that cannot prove at a start whose it is.
func (c Cell) needsOperator() bool { return c.File == identity && c.PowerCut }
