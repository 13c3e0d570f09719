// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
)

// Kept is an archive at the destination.
type Kept struct {
	Name  string
	Begun time.Time
	Size  int64
}

// archives are the files of a cluster, the newest first.
func archives(files []destination.File, prefix string) []Kept {
	var all []Kept
	for _, f := range files {
		if at, ok := backup.Begun(prefix, f.Name); ok {
			all = append(all, Kept{f.Name, at, f.Size})
		}
	}
	slices.SortStableFunc(all, func(a, b Kept) int { return b.Begun.Compare(a.Begun) })
	return all
}

// fromFuture reports whether an archive was dated by a wrong clock. It is kept until that time, and replaces no other.
func (k *Kept) fromFuture(now time.Time) bool { return k.Begun.After(now.Add(backup.ClockSkew)) }

// newest is the last archive that there is.
func newest(all []Kept, now time.Time) (last Kept, ok bool) {
	for _, k := range all {
		if !k.fromFuture(now) && (!ok || k.Begun.After(last.Begun)) {
			last, ok = k, true
		}
	}
	return last, ok
}

// due is when the next archive is to be begun: long ago where there is none.
func due(all []Kept, every time.Duration, now time.Time) time.Time {
	last, ok := newest(all, now)
	if !ok {
		return time.Time{}
	}
	return last.Begun.Add(every)
}

// expired are the archives to remove, of all from the newest on: neither among the newest count, nor younger than age.
// good is one that is known to be whole, and stays whatever the others are.
func expired(all []Kept, count int, age time.Duration, good string, now time.Time) []Kept {
	var old []Kept
	for _, k := range all {
		if k.fromFuture(now) {
			continue
		}
		if count--; count < 0 && now.Sub(k.Begun) >= age && k.Name != good {
			old = append(old, k)
		}
	}
	return old
}

// pause is how long an agent rests after the n-th failure in a row.
func pause(n int, every time.Duration) time.Duration {
	d := time.Minute
	for ; n > 1 && d < time.Hour; n-- {
		d *= 2
	}
	return min(d, time.Hour, every)
}
