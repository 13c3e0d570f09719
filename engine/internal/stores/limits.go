// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/store"
)

// limits are how long the operations of a log may take. They follow from the
// cluster's settings, which are replicated and change at run time.
type limits struct {
	threshold time.Duration // storage.wal_failover.unhealthy_op_threshold
	maxSync   time.Duration // storage.max_sync_duration
	hedge     time.Duration // storage.wal_failover.hedge, as the failover log takes it

	hashInterval time.Duration // consistency.hash_interval
}

// off tells whether failover is turned off: CockroachDB's rule.
func (l limits) off() bool { return l.threshold > l.maxSync }

// defaults are the settings' values where nobody set one: the table's, with
// what the node's environment says over it.
func (c *Options) defaults() map[string]string {
	d := kv.DefaultSettings(c.Failover.Mode != options.Disabled)
	if c.MaxSyncDefault > 0 {
		d[kv.SettingMaxSyncDuration] = c.MaxSyncDefault.String()
	}
	return d
}

// limitsOf are the limits that settings mean. Values that do not parse, which
// only a cache of another version can hold, count as not set.
func limitsOf(set map[string]string, defaults map[string]string) limits {
	value := func(name string) time.Duration {
		if d, err := kv.ParseSetting(name, set[name]); err == nil {
			return d
		}
		d, err := kv.ParseSetting(name, defaults[name])
		if err != nil { // the environment's: a duration's String, within other bounds
			d, _ = time.ParseDuration(defaults[name])
		}
		return d
	}
	l := limits{threshold: value(kv.SettingUnhealthyOpThreshold), maxSync: value(kv.SettingMaxSyncDuration), hedge: value(kv.SettingHedge)}
	l.hashInterval = value(kv.SettingHashInterval)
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

// Apply puts the settings in force. The state machine calls it, so it
// waits for nothing.
func (set *Set) Apply(s kv.Settings) {
	l := limitsOf(s.Set, set.cfg.defaults())
	if old := set.limits.Swap(&l); *old != l {
		set.log.Info("limits of the disks", "unhealthy_op_threshold", l.threshold, "max_sync_duration", l.maxSync, "hedge", l.hedge)
		if l.off() && set.cfg.Failover.Mode != options.Disabled {
			set.log.Warn("the log's failover is turned off: the threshold is above max_sync_duration", "threshold", l.threshold, "max_sync_duration", l.maxSync)
		}
	}
	set.logs.mu.Lock()
	for _, log := range set.logs.open {
		l.applyTo(log)
	}
	set.logs.mu.Unlock()
	set.cache.put(s.Set)
}

// limitedLogs are the logs that the limits hold for. One that is opened while
// the limits change gets them from add, whichever comes first.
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

// settingsCache writes the settings beside the stores' identities, so that
// the next start knows them before the state machine does. One goroutine, run,
// does all of it: a disk that hangs delays the cache and nothing else.
type settingsCache struct {
	stores []*openStore
	log    hclog.Logger
	begun  bool          // run was started
	stop   chan struct{} // closed by close
	done   chan struct{} // closed when run has ended
	wake   chan struct{} // put → run; depth 1; never closed

	mu struct {
		sync.Mutex
		set map[string]string // what the cache should hold; never written to
	}
}

func newSettingsCache(stores []*openStore, log hclog.Logger) *settingsCache {
	return &settingsCache{stores: stores, log: log, stop: make(chan struct{}), done: make(chan struct{}), wake: make(chan struct{}, 1)}
}

func (c *settingsCache) put(set map[string]string) {
	c.mu.Lock()
	c.mu.set = set
	c.mu.Unlock()
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// start begins to write. Until every store is open the identities have another
// writer.
func (c *settingsCache) start() {
	c.begun = true
	go c.run()
}

// run ends with close, or, where a disk hangs, with the process.
func (c *settingsCache) run() {
	defer close(c.done)
	for {
		select {
		case <-c.wake:
		case <-c.stop:
			return
		}
		c.mu.Lock()
		set := c.mu.set
		c.mu.Unlock()
		for _, s := range c.stores {
			if err := store.CacheSettings(s.cfg.Path, set); err != nil {
				c.log.Warn("the settings were not cached beside the store: the next start begins with the older ones", "store", s.cfg.Path, "error", err)
			}
		}
	}
}

// close waits until nothing is written any more; ctx's error where a disk hangs.
func (c *settingsCache) close(ctx context.Context) error {
	close(c.stop)
	if !c.begun {
		return nil
	}
	select {
	case <-c.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("the cache of settings: %w", ctx.Err())
	}
}

// HashInterval returns the active value of the setting consistency.hash_interval.
func (set *Set) HashInterval() time.Duration { return set.limits.Load().hashInterval }
