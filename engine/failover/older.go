// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A primary that was restored from a snapshot of its disk has an old fence. Its journal has records above that fence, but
// lacks the operations that only the primary received. A primary that has lost its tail looks the same, and so does a journal
// that has lost the start or the end of a file. An ordinary start therefore classes all three as damage, which a leader can repair, but
// states only what it knows. Only an operator's consent gives up the journal.

// olderStore returns the error for operations that are missing between the primary and its journal.
func olderStore(format string, args ...any) error {
	return damaged("%w: %s. Both are intact if the data disk was restored from a snapshot; otherwise one of the disks has lost writes. "+
		"Start all other servers first: once they have a leader, this one can rejoin. Only if every server was restored or reports this, "+
		"run `holdfast operator accept-journal-loss` with the store's directory on each, and start them together: "+
		"votes and acknowledged writes that this data disk lacks may then be lost, even if another server has them",
		vfs.ErrOlderStore, fmt.Sprintf(format, args...))
}

// gapAfter is olderStore for an append that does not continue the primary's last entry.
func gapAfter(last, next uint64) error {
	return olderStore("the log reaches entry %d, and the journal continues at %d", last, next)
}

// checkContinues returns vfs.ErrOlderStore if replaying a chain would leave a gap in a log with the given bounds. It writes
// nothing. An epoch has no gap of its own, so the newest one is read only up to its first append.
func (cfg *Config) checkContinues(first, last uint64, chain []run, sum uint32, fenced fence) error {
	for i := range chain {
		ops, err := chain[i].above(fenced.seq, sum)
		if err != nil {
			return err
		}
		cfg.Progress()
		for _, o := range ops {
			switch {
			case o.kind == opReset, o.kind == opTruncate && o.index <= first:
				first, last = 0, 0
			case o.kind == opTruncate:
				last = min(last, o.index-1)
			case o.kind != opAppend:
			case last != 0 && o.firstIndex() > last+1:
				return inFile(cfg.Dir, gapAfter(last, o.firstIndex()))
			case chain[i].epoch == chain[len(chain)-1].epoch:
				return nil
			case last == 0 || o.firstIndex() < first:
				first, last = o.firstIndex(), o.lastIndex()
			default:
				last = o.lastIndex()
			}
		}
	}
	return nil
}
