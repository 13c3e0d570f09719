// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console

import (
	"cmp"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
)

// Config configures a Console.
type Config struct {
	Source Source
	Writes *Latency // write latencies of this node's clients; may be nil
	// Peer reaches the other servers. Without it, only this node's page is served.
	Peer   Peers
	Logger hclog.Logger
	// Datacenter is the one whose bookmarks of Consul's UI the console opens; dc1 by default.
	Datacenter string
}

// Console samples a node's metrics and serves /ui. It runs one goroutine, which Close stops.
type Console struct {
	source  Source
	peer    Peers
	node    string
	dc      string
	writes  *Latency
	log     hclog.Logger
	started time.Time
	boot    string   // changes when the process restarts, so that pages discard their samples
	stores  []string // store IDs, in column order

	stop chan struct{} // closed by Close
	done chan struct{} // closed by the sampler
	once sync.Once

	mu struct {
		sync.Mutex
		hist *history
	}
}

// Start starts sampling. cfg.Source must remain usable until Close returns.
func Start(cfg Config) *Console {
	now := time.Now()
	c := &Console{
		source: cfg.Source, peer: cfg.Peer, writes: cfg.Writes, log: cfg.Logger, started: now,
		boot: strconv.FormatInt(now.UnixNano(), 36), dc: cmp.Or(cfg.Datacenter, "dc1"),
		stop: make(chan struct{}), done: make(chan struct{}),
	}
	if c.writes == nil {
		c.writes = new(Latency)
	}
	if c.log == nil {
		c.log = hclog.NewNullLogger()
	}
	s := c.source.Stores()
	c.node = s.Node
	for i := range s.Stores {
		c.stores = append(c.stores, s.Stores[i].ID)
	}
	c.mu.hist = newHistory(len(c.stores))
	go c.sample(progressOf(&s))
	return c
}

// Close stops the sampler and waits for it to exit. The handler remains usable.
func (c *Console) Close() {
	c.once.Do(func() { close(c.stop) })
	<-c.done
}

// sample adds a row every second.
func (c *Console) sample(was progress) {
	defer close(c.done)
	var (
		seen [buckets]uint64
		v    interval
		last = c.started
	)
	c.writes.take(&seen, &v.writes) // discard writes before the first interval
	for {
		select {
		case <-c.stop:
			return
		case <-alignedtick.Next(fineStep):
		}
		now := time.Now()
		if now.Sub(last) < fineStep/2 {
			continue // a few writes in so short an interval would show as a peak
		}
		s := c.source.Stores()
		if !c.sameStores(&s) {
			continue // the columns would not match the earlier rows
		}
		at := progressOf(&s)
		v.length = now.Sub(last)
		c.writes.take(&seen, &v.writes)
		var known bool
		if v.applied, known = at.appliedSince(was); known {
			v.appliedFor = v.length
		} else {
			v.appliedFor = 0
		}
		v.stores = storeGauges(&s)
		c.mu.Lock()
		c.mu.hist.add(c.clock(now), &v)
		c.mu.Unlock()
		was, last = at, now
	}
}

// clock converts now to a sample time in Unix milliseconds. It uses the monotonic clock, because a wall clock
// adjustment would distort the charts.
func (c *Console) clock(now time.Time) int64 {
	return c.started.UnixMilli() + now.Sub(c.started).Milliseconds()
}

// sameStores reports whether the node still has the stores that it had at startup.
func (c *Console) sameStores(s *api.NodeStores) bool {
	return slices.EqualFunc(s.Stores, c.stores, func(st api.Store, id string) bool { return st.ID == id })
}

// newest returns values from the newest row, for the figures at the top of the page.
func (c *Console) newest() column {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.mu.hist.fine
	return column{f.last(colApplied), f.last(colWrites), f.last(colP99)}
}

// rows returns a copy of the rows that are newer than after.
func (c *Console) rows(coarse bool, after int64) (step time.Duration, times []int64, cols [][]float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.mu.hist.fine
	if coarse {
		r = c.mu.hist.coarse
	}
	times, cols = r.after(after)
	return r.step, times, cols
}
