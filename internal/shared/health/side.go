// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"cmp"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// minTimeLeft is the threshold for a critical finding during a long stall: either disk is expected to be full within
// this time.
const minTimeLeft = 15 * time.Minute

// unusedDisk returns the notice for a server that probably has the disks for failover, but not the mode.
func unusedDisk(r *api.NodeStores) []Finding {
	if len(r.Stores) == 0 || !r.Stores[0].Failover.UnusedDisk {
		return nil
	}
	summary, remedy := "failover is disabled, which leaves any side disk unused", "enable wal_failover with a side disk"
	if len(r.Stores) > 1 {
		summary, remedy = "failover is disabled, so no log uses the disk of another store", "set wal_failover to among-stores"
	}
	return []Finding{{Kind: FailoverOff, Variant: Disabled, Severity: Notice, Summary: summary,
		Remedy: fmt.Sprintf("To keep committing while data disks hang, %s.", remedy)}}
}

func sideDisks(s *api.Store) (all []Finding) {
	log := &s.Failover
	if log.Mode == "" || log.Mode == "disabled" {
		return nil
	}
	if len(log.Sides) == 0 {
		return []Finding{{Kind: FailoverOff, Severity: Warning, Summary: fmt.Sprintf("the log of %s has no side disk to fail over to", s.Path),
			Detail: log.Off, Remedy: "Check the engine's log."}}
	}
	for _, side := range log.Sides {
		off := Finding{Kind: FailoverOff, Severity: Warning, Transient: true,
			Summary: fmt.Sprintf("the log of %s cannot fail over to %s", s.Path, side.Path),
			Detail:  cmp.Or(side.Error, log.Off, "the side disk is not armed"),
			Remedy:  "Check the side disk and the engine's log. Failover resumes automatically once the disk is healthy."}
		if !side.Healthy {
			off.Variant = BadSide
		}
		soon := log.Outlasting && side.TimeLeftNS > 0 && time.Duration(side.TimeLeftNS) < minTimeLeft
		if soon && side.DataDiskFirst && !s.Condition.Full {
			all = append(all, Finding{Kind: DiskFull, Variant: RunningOut, Severity: Critical, Summary: fmt.Sprintf("the data disk of %s will soon be full", s.Path),
				Detail: "the next snapshot must fit on it" + timeLeft(side),
				Remedy: RemedyDiskFilling})
		}
		filling := side.Alarm || soon && !side.DataDiskFirst
		if filling {
			all = append(all, sideFilling(s, side))
		}
		switch {
		case !side.Armed:
			all = append(all, off)
		case !side.Healthy || side.Late:
			all = append(all, Finding{Kind: SideUnhealthy, Severity: Warning, Transient: true,
				Summary: fmt.Sprintf("the side disk %s does not respond in time", side.Path), Detail: cmp.Or(side.Error, "its last writes were late"),
				Remedy: RemedySideUnhealthy})
		case filling: // it explains the remaining cases
		case side.ShortOfSpace:
			all = append(all, Finding{Kind: SideFull, Severity: Warning,
				Summary: fmt.Sprintf("the side disk %s has too little free space to bridge a stall", side.Path),
				Detail:  fmt.Sprintf("%d MB are free, and the journal can hold %d MB", side.FreeBytes>>20, side.BudgetBytes>>20),
				Remedy:  RemedySideSpace})
		case side.Error != "" && log.Off != "":
			all = append(all, off)
		case log.Off != "": // a healthy side disk that the cluster's settings leave unused
			off.Severity, off.Transient, off.Remedy = Notice, false, "Change the settings to enable failover."
			all = append(all, off)
		}
	}
	return all
}

func sideFilling(s *api.Store, side api.Side) Finding {
	state, variant := "is almost full", Variant("")
	if !side.Alarm {
		state, variant = "will soon be full", RunningOut
	}
	return Finding{Kind: SideFull, Variant: variant, Severity: Critical, Summary: fmt.Sprintf("the side disk %s %s", side.Path, state),
		Detail: fmt.Sprintf("the log of %s uses %d of %d bytes", s.Path, side.JournalBytes, side.BudgetBytes) + timeLeft(side),
		Remedy: onDisk(RemedySideFilling, s)}
}

// timeLeft returns a clause that estimates when the first disk will be full during a stall.
func timeLeft(side api.Side) string {
	if side.TimeLeftNS <= 0 {
		return ""
	}
	disk := "side"
	if side.DataDiskFirst {
		disk = "data"
	}
	return fmt.Sprintf("; at the current rate, the %s disk is full in %v", disk, time.Duration(side.TimeLeftNS).Round(time.Second))
}
