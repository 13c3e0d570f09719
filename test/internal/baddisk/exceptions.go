// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package baddisk

import "time"

// This file has every exception to the four rules. docs/design/guarantees.md states each with its reason. Rule 1 has none.

// voterWait extends rule 2 after a power cut: a server that may have lost the end of its log waits for the other voters.
const voterWait = 10 * time.Second

// lacksMajority is the condition of rule 2: the peer is down, and the victim has no working disk.
func (c Cell) lacksMajority() bool {
	return c.PeerDown && c.Failover && c.Disk == Side && c.Fault.Blocks()
}

// unnoticeable excepts from rule 3 what leaves no trace.
func (c Cell) unnoticeable() bool {
	return c.Fault == IgnoredFlushes || c.File.Disposable
}
