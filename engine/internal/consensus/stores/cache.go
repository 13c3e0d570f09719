// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// levelInterval is how often the format levels are compared with the recorded ones.
const levelInterval = time.Second

// settingsCache writes the settings and the format level next to the stores' identities, so that the next start knows them before the state
// machine does. Only run writes, so a hung disk delays nothing else.
type settingsCache struct {
	stores   []*openStore
	log      hclog.Logger
	started  bool
	level    func(store int) uint64 // set by start
	recorded map[int]uint64         // the last level of each store that run wrote
	stop     chan struct{}          // closed by close
	done     chan struct{}          // closed when run has returned
	wake     chan struct{}          // put → run; depth 1; never closed

	mu struct {
		sync.Mutex
		settings kv.Settings // to be cached
	}
}

func newSettingsCache(stores []*openStore, log hclog.Logger) *settingsCache {
	return &settingsCache{stores: stores, log: log, stop: make(chan struct{}), done: make(chan struct{}), wake: make(chan struct{}, 1)}
}

func (c *settingsCache) put(s kv.Settings) {
	c.mu.Lock()
	c.mu.settings = s
	c.mu.Unlock()
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// start starts the goroutine that writes the cache. It must not be called before all logs are open, because until then
// other code writes the identities.
func (c *settingsCache) start(level func(store int) uint64) {
	c.started, c.level, c.recorded = true, level, map[int]uint64{}
	go c.run()
}

// run returns on close or, if a disk hangs, never.
func (c *settingsCache) run() {
	defer close(c.done)
	for {
		select {
		case <-c.wake:
		case <-alignedtick.Next(levelInterval):
			c.recordLevels()
			continue
		case <-c.stop:
			c.recordLevels()
			return
		}
		c.mu.Lock()
		settings := c.mu.settings
		c.mu.Unlock()
		for _, s := range c.stores {
			err := store.CacheSettings(s.cfg.Path, settings.Set)
			if err == nil && settings.Index > 0 && s.id.AwaitSetup {
				err = store.MarkSetupComplete(s.cfg.Path)
			}
			if err != nil {
				c.log.Warn("could not cache the settings in the store's directory: the next start uses the previous ones", "store", s.cfg.Path, "error", err)
			}
		}
	}
}

// recordLevels touches a disk only when the level of its store has risen, or its server has joined.
func (c *settingsCache) recordLevels() {
	for i, s := range c.stores {
		level := c.level(i)
		if level > 0 {
			c.recordJoin(i)
		}
		if level <= max(s.id.Level, c.recorded[i]) {
			continue
		}
		if err := store.RecordLevel(s.cfg.Path, level); err != nil {
			c.log.Debug("could not record the format level in the store's directory", "store", s.cfg.Path, "error", err)
			continue
		}
		c.recorded[i] = level
	}
}

// close waits for a write in progress. It returns ctx's error if a disk hangs.
func (c *settingsCache) close(ctx context.Context) error {
	close(c.stop)
	if !c.started {
		return nil
	}
	select {
	case <-c.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("the settings cache: %w", ctx.Err())
	}
}
