// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package history

import (
	"math"
	"math/bits"
	"slices"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// config is the cluster's settings for the history.
type config struct {
	enabled   bool
	maxBytes  int64
	retention time.Duration
	exclude   []string
}

func configOf(s kv.Settings) config {
	if !s.Enabled(settings.History) {
		return config{}
	}
	// The state machine has validated the values.
	mebibytes, _ := strconv.ParseInt(s.Value(settings.HistoryMaxSize), 10, 64)
	retention, _ := time.ParseDuration(s.Value(settings.HistoryRetention))
	return config{enabled: true, maxBytes: mebibytes << 20, retention: retention, exclude: settings.ExcludedFromHistory(s.Set)}
}

// selects reports whether a policy records the keys that the settings ask for.
func (c config) selects(p kv.HistoryPolicy) bool {
	return c.enabled == (p.MaxBytes > 0) && slices.Equal(c.exclude, p.Exclude)
}

// resources is what a leader has left for the history of one partition, in bytes.
type resources struct {
	data       api.DataUsage // of all partitions
	partitions int64
	keys       int64 // of this partition
	history    int64 // of this partition
	spare      int64 // on its disk; negative if that refuses new data, and 0 if that is not known yet
	capacity   int64 // the largest history with which a full disk can recover; not positive if none is small enough
}

const (
	// quotaShare limits the history to 1/quotaShare of the data quota, which fits in the memory that clients may not use.
	quotaShare = 4
	// roomSteps is the resolution with which the policy follows the free memory. Each step costs a log entry.
	roomSteps = 64
)

// policy returns the limits with which the history neither takes memory from data, nor makes a disk refuse it.
func (c config) policy(r resources) kv.HistoryPolicy {
	p := kv.HistoryPolicy{MaxBytes: c.maxBytes, Room: math.MaxInt64, Exclude: c.exclude}
	if quota := r.data.QuotaBytes; quota > 0 {
		step := max(quota/roomSteps, 1)
		free := max(quota-r.data.Bytes, 0) / r.partitions
		p.MaxBytes = min(p.MaxBytes, max(quota/quotaShare/r.partitions, 1))
		p.Room = max(r.keys+free-step/2, 0) / step * step // the usual sum is just below the quota, and must not be at the edge of a step
	}
	// The history is in the last snapshot and in the next. If the disk is full even without it, its removal would not help.
	if without := r.spare + 2*r.history; r.spare != 0 && without > 0 {
		p.MaxBytes = min(p.MaxBytes, max(powerOfTwoBelow(without/4), 1))
	}
	// Deleted keys move into the history, which must not keep their deletion from freeing a full disk.
	if r.spare < 0 && r.capacity > 0 {
		p.MaxBytes = min(p.MaxBytes, powerOfTwoBelow(r.capacity))
	}
	return p
}

// powerOfTwoBelow rounds down, so that the policy does not follow every change of the free space.
func powerOfTwoBelow(n int64) int64 { return int64(1) << bits.Len64(uint64(max(n, 0))) >> 1 }
