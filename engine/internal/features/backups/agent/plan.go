// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// Archive is an archive at the destination.
type Archive struct {
	Name  string
	Begun time.Time
	Size  int64
}

// archives returns the archives among files that have the given prefix, newest first.
func archives(files []destination.File, prefix string) []Archive {
	var all []Archive
	for _, f := range files {
		if at, ok := backup.StartTime(prefix, f.Name); ok {
			all = append(all, Archive{f.Name, at, f.Size})
		}
	}
	slices.SortStableFunc(all, func(a, b Archive) int { return b.Begun.Compare(a.Begun) })
	return all
}

// fromFuture reports whether an archive was dated by a wrong clock. Such an archive is kept until its date arrives, and
// does not cause another archive to be deleted.
func (k *Archive) fromFuture(now time.Time) bool { return k.Begun.After(now.Add(backup.ClockSkew)) }

// newest returns the most recent archive that is not dated in the future.
func newest(all []Archive, now time.Time) (last Archive, ok bool) {
	for _, k := range all {
		if !k.fromFuture(now) && (!ok || k.Begun.After(last.Begun)) {
			last, ok = k, true
		}
	}
	return last, ok
}

// due returns the start time of the next backup, or the zero time if there is no archive yet.
func due(all []Archive, every time.Duration, now time.Time) time.Time {
	last, ok := newest(all, now)
	if !ok {
		return time.Time{}
	}
	return last.Begun.Add(every)
}

// expired returns the archives to delete: those that are neither among the newest o.RetainCount nor younger than
// o.KeepFor. Requested backups are not counted. all must be sorted newest first.
// The archive named good is known to be intact, and is always kept.
//
// The gap between two archives adds at most two intervals to the age of the older ones. A clock that jumps ahead, or a
// long time without backups, therefore does not expire all of them together.
func expired(all []Archive, o options.Backup, good string, now time.Time) []Archive {
	var old []Archive
	count, age, newer := o.RetainCount, time.Duration(0), now
	for _, k := range all {
		if k.fromFuture(now) {
			continue
		}
		age, newer = age+min(newer.Sub(k.Begun), 2*o.Every()), k.Begun
		if !backup.IsRequested(k.Name) {
			count--
		}
		if count < 0 && age >= o.KeepFor() && k.Name != good {
			old = append(old, k)
		}
	}
	return old
}

// pause returns the backoff after n consecutive failures.
func pause(n int, every time.Duration) time.Duration {
	d := time.Minute
	for ; n > 1 && d < time.Hour; n-- {
		d *= 2
	}
	return min(d, time.Hour, every)
}
