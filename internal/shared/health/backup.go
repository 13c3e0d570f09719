// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"cmp"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// minBackupGrace is the least time that a backup may be late, which also covers clock differences.
const minBackupGrace = 10 * time.Minute

// overdueBackup reports a leader that has missed a whole interval, because its attempts fail or the destination hangs.
func overdueBackup(n *Node, now time.Time) []Finding {
	b := n.Report.Backup
	if p, _ := n.partition(DefaultPartition); p.State != "Leader" || b == nil {
		return nil
	}
	due := cmp.Or(b.RunningSince, b.NextAt)
	interval, _ := time.ParseDuration(b.Interval) // validated by the engine
	if b.Error != "" {
		due = dueDespiteFailures(n.Report, interval)
	}
	if due.IsZero() || now.Sub(due) <= max(interval, minBackupGrace) {
		return nil
	}
	return []Finding{{Kind: Backup, Variant: Overdue, Severity: Warning, Summary: "the backup to " + b.Destination + " is overdue",
		Detail: "it was due at " + due.UTC().Format(time.RFC3339), Remedy: RemedyBackupOverdue}}
}

// dueDespiteFailures returns when a backup was due on a server whose attempts fail, and which therefore plans none.
func dueDespiteFailures(r *api.NodeStores, interval time.Duration) time.Time {
	if last := r.Backup.Last; last != nil {
		return last.At.Add(interval)
	}
	return r.StartedAt
}
