// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"cmp"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

const (
	// lateCall is how long a call on a data disk takes before it counts as late: the default failover threshold.
	lateCall = 100 * time.Millisecond
	// stallTime is how long a disk may stall merely because the machine is busy.
	stallTime = 5 * time.Second
	// failbackTime is how long a log may stay on its side disk after a brief stall.
	failbackTime = time.Minute
	// minTimeLeft is the threshold for a critical finding during a long stall: the journal is expected to be full within
	// this time.
	minTimeLeft = 15 * time.Minute
)

// Disks returns the findings about the data and side disks of one engine. Their Node is not set.
func Disks(r *api.NodeStores, now time.Time) (all []Finding) {
	for i := range r.Stores {
		s := &r.Stores[i]
		all = append(all, dataDisk(s, now)...)
		all = append(all, sideDisks(s)...)
	}
	return all
}

func dataDisk(s *api.Store, now time.Time) []Finding {
	const limit = "The engine exits if the disk accepts no write for storage.max_sync_duration."
	const sideLimit = "After storage.max_sync_duration, the engine exits if the other servers have a healthy quorum."
	log := &s.Failover
	v := log.Verdict()
	f := Finding{Severity: Critical, Detail: v.Why, Transient: log.PrimaryError == "" && v.Hung < stallTime}
	if len(s.Partitions) == 1 {
		f.Partition = s.Partitions[0].Name
	}
	switch v.State {
	case api.LogFailedOver:
		f.Kind, f.Severity, f.Harmless = FailedOver, Warning, log.KeepsUp && v.Hung == 0
		f.Summary = fmt.Sprintf("the log of %s writes to the side disk %s", s.Path, cmp.Or(v.Side, "of the store"))
		f.Detail = cmp.Or(v.Why, "the data disk is slow")
		f.Remedy = fmt.Sprintf("Check %s. The log returns to it automatically once it is healthy. %s", diskName(s), sideLimit)
		if log.LastSwitch != nil {
			f.Since = log.LastSwitch.At
		}
		switch {
		case log.PrimaryError != "":
		case v.Hung > 0:
			f.Detail = fmt.Sprintf("the data disk has not responded for %v", v.Hung.Truncate(time.Second))
		case time.Duration(log.HungNS) < lateCall && now.Sub(f.Since) < failbackTime:
			f.Severity = Notice // the disk responds again
		}
		if log.Outlasting {
			f.Transient = false
			f.Detail += "; the engine keeps serving because the other servers have no healthy quorum"
		}
		for _, side := range log.Sides {
			f.Detail += timeLeft(side)
		}
	case api.LogDiskFails:
		f.Kind, f.Summary, f.Remedy = DiskFailed, fmt.Sprintf("the data disk of %s is failing", s.Path), fmt.Sprintf("Check %s.", diskName(s))
	case api.LogDiskHangs:
		f.Kind, f.Summary = DiskHung, fmt.Sprintf("the data disk of %s hangs and blocks its log", s.Path)
		f.Detail = fmt.Sprintf("it has not responded for %v", v.Hung.Truncate(time.Second))
		f.Remedy = fmt.Sprintf("Check %s. %s", diskName(s), limit)
	default:
		return nil
	}
	return []Finding{f}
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
		switch {
		case !side.Armed:
			all = append(all, off)
		case !side.Healthy:
			all = append(all, Finding{Kind: SideUnhealthy, Severity: Warning, Transient: true,
				Summary: fmt.Sprintf("the side disk %s does not respond in time", side.Path), Detail: cmp.Or(side.Error, "its last writes were late"),
				Remedy: "Check that disk. If the data disk hangs too, writes on this node are blocked."})
		case side.Alarm, side.TimeLeftNS > 0 && time.Duration(side.TimeLeftNS) < minTimeLeft && log.Outlasting:
			state := "is almost full"
			if !side.Alarm {
				state = "will soon be full"
			}
			all = append(all, Finding{Kind: SideFull, Severity: Critical, Summary: fmt.Sprintf("the side disk %s %s", side.Path, state),
				Detail: fmt.Sprintf("the log of %s uses %d of %d bytes", s.Path, side.JournalBytes, side.BudgetBytes) + timeLeft(side),
				Remedy: fmt.Sprintf("Check %s. Once the side disk is full, writes wait for the data disk, and after storage.max_sync_duration the engine exits.", diskName(s))})
		case side.Error != "" && log.Off != "":
			all = append(all, off)
		case log.Off != "": // a healthy side disk that the cluster's settings leave unused
			off.Severity, off.Transient, off.Remedy = Notice, false, "Change the settings to enable failover."
			all = append(all, off)
		}
	}
	return all
}

// timeLeft returns a clause that estimates when a growing journal will be full.
func timeLeft(side api.Side) string {
	if side.TimeLeftNS <= 0 {
		return ""
	}
	return fmt.Sprintf("; at the current rate, the side disk is full in %v", time.Duration(side.TimeLeftNS).Round(time.Second))
}

func diskName(s *api.Store) string {
	if s.Device == "" {
		return "the disk of " + s.Path
	}
	return fmt.Sprintf("%s (%s), the disk of %s", s.Device, s.MajMin, s.Path)
}
