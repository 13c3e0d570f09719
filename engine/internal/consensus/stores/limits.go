// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// limits are the time limits of a log's operations. They derive from the cluster's settings, which change at run time.
type limits struct {
	threshold time.Duration // storage.wal_failover.unhealthy_op_threshold
	maxSync   time.Duration // storage.max_sync_duration
	hedge     time.Duration // storage.wal_failover.hedge, in package failover's encoding

	hashInterval time.Duration // consistency.hash_interval
}

// off reports whether the limits disable failover, by CockroachDB's rule.
func (l limits) off() bool { return l.threshold > l.maxSync }

// defaults returns the built-in defaults of the settings, overridden by the node's environment.
func (c *Options) defaults() map[string]string {
	d := kv.DefaultSettings(c.Failover.Mode != options.Disabled)
	if c.MaxSyncDefault > 0 {
		d[settings.MaxSyncDuration] = c.MaxSyncDefault.String()
	}
	return d
}

// limitsOf derives the limits from settings. A value that does not parse counts as unset; only a cache from another version
// can hold one.
func limitsOf(set map[string]string, defaults map[string]string) limits {
	value := func(name string) time.Duration {
		if d, err := kv.ParseSetting(name, set[name]); err == nil {
			return d
		}
		d, err := kv.ParseSetting(name, defaults[name])
		if err != nil { // from the environment: a valid duration, but outside the setting's range
			d, _ = time.ParseDuration(defaults[name])
		}
		return d
	}
	l := limits{threshold: value(settings.UnhealthyOpThreshold), maxSync: value(settings.MaxSyncDuration), hedge: value(settings.Hedge)}
	l.hashInterval = value(settings.HashInterval)
	switch l.hedge {
	case kv.Auto:
		l.hedge = failover.HedgeAuto
	case 0:
		l.hedge = failover.HedgeAtOnce
	}
	return l
}

func (l limits) applyTo(log *failover.Log) {
	log.SetLimits(l.threshold, l.maxSync)
	log.SetHedge(l.hedge)
}

// Apply activates the settings. It does not block, because the state machine calls it.
func (set *Set) Apply(s kv.Settings) {
	l := limitsOf(s.Set, set.cfg.defaults())
	if old := set.limits.Swap(&l); *old != l {
		set.log.Info("disk thresholds", "unhealthy_op_threshold", l.threshold, "max_sync_duration", l.maxSync, "hedge", l.hedge)
		if l.off() && set.cfg.Failover.Mode != options.Disabled {
			set.log.Warn("log failover is disabled: the threshold is above max_sync_duration", "threshold", l.threshold, "max_sync_duration", l.maxSync)
		}
	}
	set.logs.mu.Lock()
	for _, log := range set.logs.open {
		l.applyTo(log)
	}
	set.logs.mu.Unlock()
	set.cache.put(s)
}

// HashInterval returns the active value of the setting consistency.hash_interval.
func (set *Set) HashInterval() time.Duration { return set.limits.Load().hashInterval }

// limitedLogs are the logs that the limits apply to. A log that is opened while the limits change gets the new ones, from
// Apply or from addLog.
type limitedLogs struct {
	mu   sync.Mutex
	open []*failover.Log
}

func (set *Set) addLog(log *failover.Log) {
	set.logs.mu.Lock()
	defer set.logs.mu.Unlock()
	l := set.limits.Load()
	l.applyTo(log)
	set.logs.open = append(set.logs.open, log)
}
