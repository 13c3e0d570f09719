// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package baddisk

import "time"

// This file has the exceptions to the four rules for one bad disk. docs/design/guarantees.md states each with its reason.

// OutageLimit is the time of rule 2.
const OutageLimit = 3 * time.Second

// VoterWait extends rule 2 for the first write after a power cut. It counts from the start of the witness, which also waits
// for an absent voter, and without which there may be no majority.
const VoterWait = 5 * time.Second

// LeavesNoTrace excepts from rule 3 the states that a healthy disk can be in too, and files that nothing depends on.
func (c Cell) LeavesNoTrace() bool {
	looksOlder := c.Fault == IgnoredFlushes || (c.Fault == Deleted && c.File == checksum)
	inPlace := c.Fault == FlippedBit || c.Fault == ReadError
	// A start and a failback overwrite both slots of the fence, of which a power cut may have torn one.
	looksTorn := c.File == fence && inPlace && (c.PowerCut || c.Failover)
	// No record is read again once the data disk has caught up.
	obsolete := c.File == Journal && inPlace && c.Failover && !c.PowerCut
	return looksOlder || looksTorn || obsolete || c.File.Disposable
}

// NeedsOperator excepts from rule 4 a store that cannot prove at a start whose it is.
func (c Cell) NeedsOperator() bool { return c.File == identity && c.PowerCut }
