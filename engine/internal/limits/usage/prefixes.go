// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package usage

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

const (
	// maxTracked is the number of prefixes that have their own counters. A full table is reduced to keepTracked.
	maxTracked, keepTracked = 1024, 768
	// maxSegment is the length of the longest first segment that is tracked, in bytes.
	maxSegment = 256
)

// Prefixes counts requests, watches and refusals by the prefix of their key: the longest one that has a quota, or else
// the first segment. A full table drops its least active prefixes once per second, so invented keys cannot displace the
// busy ones. What is not tracked is counted in one sum. Counting a tracked prefix does not allocate.
type Prefixes struct {
	untracked counters

	mu struct {
		sync.RWMutex
		tracked map[string]*counters // Invariant: has every prefix of quotas
		quotas  []string             // sorted
		lengths []int                // of quotas, descending and without duplicates
	}
}

type counters struct {
	requests, refusals atomic.Uint64
	watches            atomic.Int64

	// These are written under the table's exclusive lock.
	hasQuota, dropped bool
	swept             uint64 // requests at the last sweep
}

func (c *counters) activity() api.Activity {
	return api.Activity{Requests: c.requests.Load(), Watches: c.watches.Load(), Refusals: c.refusals.Load()}
}

func newPrefixes() *Prefixes {
	p := &Prefixes{}
	p.mu.tracked = map[string]*counters{}
	return p
}

// Handler counts the requests for the keys below a path. It must be outside the limits, to see their refusals, which
// it recognizes by the Retry-After header.
func (p *Prefixes) Handler(path string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key, ok := strings.CutPrefix(r.URL.Path, path)
		if !ok {
			next.ServeHTTP(w, r)
			return
		}
		p.update(key, func(c *counters) { c.requests.Add(1) })
		header := w.Header()
		next.ServeHTTP(w, r)
		if len(header["Retry-After"]) > 0 {
			p.Refused(key)
		}
	})
}

// Refused counts a refusal that Handler does not see.
func (p *Prefixes) Refused(key string) { p.update(key, func(c *counters) { c.refusals.Add(1) }) }

// Transaction counts a transaction once for each prefix of its keys.
func (p *Prefixes) Transaction(keys []string, refused bool) {
	seen := make([]*counters, 0, 8)
	for _, key := range keys {
		p.update(key, func(c *counters) {
			if slices.Contains(seen, c) {
				return
			}
			seen = append(seen, c)
			c.requests.Add(1)
			if refused {
				c.refusals.Add(1)
			}
		})
	}
}

// Watch counts a blocking query until the result is called, which must happen once.
func (p *Prefixes) Watch(key string) (end func()) {
	var watched *counters
	p.update(key, func(c *counters) { watched = c; c.watches.Add(1) })
	return func() {
		p.mu.RLock()
		defer p.mu.RUnlock()
		if watched.dropped {
			watched = &p.untracked
		}
		watched.watches.Add(-1)
	}
}

// update calls fn with the counters of a key, while they cannot be dropped.
func (p *Prefixes) update(key string, fn func(*counters)) {
	p.mu.RLock()
	c := p.findLocked(key)
	if c != nil {
		fn(c)
		p.mu.RUnlock()
		return
	}
	p.mu.RUnlock()

	p.mu.Lock()
	defer p.mu.Unlock()
	if c = p.findLocked(key); c == nil {
		c = &counters{}
		p.mu.tracked[strings.Clone(firstSegment(key))] = c
	}
	fn(c)
}

// findLocked returns the counters of a key, or nil if its first segment should be added to the table.
func (p *Prefixes) findLocked(key string) *counters {
	for _, n := range p.mu.lengths {
		if n <= len(key) {
			if c := p.mu.tracked[key[:n]]; c != nil && c.hasQuota {
				return c
			}
		}
	}
	segment := firstSegment(key)
	c := p.mu.tracked[segment]
	if c == nil && (len(segment) > maxSegment || len(p.mu.tracked) >= maxTracked) {
		return &p.untracked
	}
	return c
}

// SetQuotas gives each prefix that has a quota its own counters.
func (p *Prefixes) SetQuotas(sizes []api.PrefixUsage) {
	var quotas []string
	for _, s := range sizes {
		if s.QuotaBytes > 0 {
			quotas = append(quotas, s.Prefix)
		}
	}
	slices.Sort(quotas)
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.Equal(quotas, p.mu.quotas) {
		return
	}
	for _, prefix := range p.mu.quotas {
		if _, kept := slices.BinarySearch(quotas, prefix); !kept {
			p.mu.tracked[prefix].hasQuota = false
			if prefix != firstSegment(prefix) {
				p.dropLocked(prefix)
			}
		}
	}
	var lengths []int
	for _, prefix := range quotas {
		if p.mu.tracked[prefix] == nil {
			p.mu.tracked[prefix] = &counters{}
		}
		p.mu.tracked[prefix].hasQuota = true
		lengths = append(lengths, len(prefix))
	}
	slices.Sort(lengths)
	slices.Reverse(lengths)
	p.mu.quotas, p.mu.lengths = quotas, slices.Compact(lengths)
}

// sweep frees part of a full table. It keeps the prefixes with the most watches and requests since the last sweep.
func (p *Prefixes) sweep() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.mu.tracked) < maxTracked {
		return
	}
	type candidate struct {
		prefix           string
		recent, requests uint64
	}
	all := make([]candidate, 0, len(p.mu.tracked))
	for prefix, c := range p.mu.tracked {
		if a := c.activity(); !c.hasQuota {
			all = append(all, candidate{prefix, a.Requests - c.swept + uint64(max(a.Watches, 0)), a.Requests})
			c.swept = a.Requests
		}
	}
	slices.SortFunc(all, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.recent, b.recent), cmp.Compare(a.requests, b.requests))
	})
	for _, c := range all[:min(len(all), len(p.mu.tracked)-keepTracked)] {
		p.dropLocked(c.prefix)
	}
}

// dropLocked moves the counts of a prefix to the sum of the untracked ones.
func (p *Prefixes) dropLocked(prefix string) {
	c := p.mu.tracked[prefix]
	delete(p.mu.tracked, prefix)
	c.dropped = true
	p.untracked.requests.Add(c.requests.Load())
	p.untracked.watches.Add(c.watches.Load())
	p.untracked.refusals.Add(c.refusals.Load())
}

func (p *Prefixes) snapshot() (tracked map[string]api.Activity, untracked api.Activity) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	tracked = make(map[string]api.Activity, len(p.mu.tracked))
	for prefix, c := range p.mu.tracked {
		tracked[prefix] = c.activity()
	}
	return tracked, p.untracked.activity()
}
