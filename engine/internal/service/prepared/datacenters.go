// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package prepared

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/jsonclient"
)

const (
	// remoteTimeout is the timeout for a request to another datacenter. The caller's deadline may shorten it.
	remoteTimeout = 2 * time.Second
	// measureEvery is how long a measured distance stays valid.
	measureEvery = time.Minute
	// unresponsivePenalty is how long an unresponsive datacenter is tried last.
	unresponsivePenalty = 10 * time.Second
	maxResponseBytes    = 16 << 20
)

// Others queries the clusters of other datacenters. It is safe for concurrent use.
type Others struct {
	known     func() []string // sorted
	transport func(name string) (http.RoundTripper, bool)

	measuring chan struct{} // held during a measurement; depth 1; never closed
	mu        struct {
		sync.Mutex
		far    map[string]time.Duration // last measured round trips; Unknown if there was no response
		at     time.Time
		silent map[string]time.Time // when a request to a datacenter last failed
	}
}

// Unknown is the distance of an unresponsive datacenter.
const Unknown = time.Duration(math.MaxInt64)

// NewOthers takes a function that returns the current transport for each datacenter, keyed by lowercase name.
func NewOthers[T http.RoundTripper](there func() map[string]T) *Others {
	o := &Others{measuring: make(chan struct{}, 1)}
	o.mu.silent = map[string]time.Time{}
	o.known = func() []string { return slices.Sorted(maps.Keys(there())) }
	o.transport = func(name string) (http.RoundTripper, bool) {
		t, ok := there()[name]
		return t, ok
	}
	return o
}

// names returns the names of all datacenters, sorted alphabetically or by distance.
func (o *Others) names(ctx context.Context, byDistance bool) []string {
	names := o.known()
	if byDistance && len(names) > 1 {
		far := o.Distances(ctx)
		slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(far[a], far[b]) })
	}
	return names
}

// Distances returns the round-trip time to each datacenter. It measures them on demand, at most once per measureEvery.
// Concurrent callers get the previous values during a measurement.
func (o *Others) Distances(ctx context.Context) map[string]time.Duration {
	far, fresh := o.measured()
	if fresh {
		return far
	}
	select {
	case o.measuring <- struct{}{}:
	default:
		if far != nil {
			return far
		}
		select {
		case o.measuring <- struct{}{}:
		case <-ctx.Done():
			return nil
		}
	}
	defer func() { <-o.measuring }()
	if far, fresh = o.measured(); fresh || ctx.Err() != nil {
		return far
	}
	var mu sync.Mutex // guards next
	next := map[string]time.Duration{}
	var wg sync.WaitGroup
	for _, name := range o.known() {
		wg.Go(func() {
			d := o.measure(ctx, name)
			mu.Lock()
			defer mu.Unlock()
			next[name] = d
		})
	}
	wg.Wait()
	if ctx.Err() != nil { // the measurement was canceled: do not cache it
		return next
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.far, o.mu.at = next, time.Now()
	return next
}

func (o *Others) measured() (far map[string]time.Duration, fresh bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	complete := o.mu.far != nil && slices.Equal(slices.Sorted(maps.Keys(o.mu.far)), o.known())
	return o.mu.far, complete && time.Since(o.mu.at) < measureEvery
}

// unresponsiveLast moves recently unresponsive datacenters to the end, so that a query need not wait for them again.
func (o *Others) unresponsiveLast(names []string) []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	silent := func(name string) int {
		if since, ok := o.mu.silent[name]; ok && time.Since(since) < unresponsivePenalty {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(names, func(a, b string) int { return silent(a) - silent(b) })
	return names
}

// note records whether a datacenter responded.
func (o *Others) note(name string, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err == nil {
		delete(o.mu.silent, name)
	} else {
		o.mu.silent[name] = time.Now()
	}
}

// measure times a request that any node serves from memory. It sends two, because the first may have to connect.
func (o *Others) measure(ctx context.Context, name string) time.Duration {
	ctx, cancel := withRemoteTimeout(ctx)
	defer cancel()
	took := Unknown
	for range 2 {
		begun := time.Now()
		if err := o.get(ctx, name, "/v1/status/peers", "stale", nil, new([]string)); err != nil {
			return took
		}
		took = time.Since(begun)
	}
	return took
}

// withRemoteTimeout returns the context for one remote request. It leaves half of the remaining time for other datacenters.
func withRemoteTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	wait := remoteTimeout
	if until, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(until)/2)
	}
	return context.WithTimeout(ctx, wait)
}

// instances returns all instances of a service in another datacenter, regardless of health.
func (o *Others) instances(ctx context.Context, name, service string, a *Request) (all []*api.ServiceEntry, err error) {
	bound, cancel := withRemoteTimeout(ctx)
	defer cancel()
	err = o.get(bound, name, "/v1/health/service/"+service, a.Query, a.Header, &all)
	if ctx.Err() == nil { // a canceled caller is not the datacenter's fault
		o.note(name, err)
	}
	return slices.DeleteFunc(all, func(e *api.ServiceEntry) bool { return e == nil }), err // a null in the JSON
}

func (o *Others) get(ctx context.Context, name, path, query string, h http.Header, into any) error {
	transport, ok := o.transport(name)
	if !ok {
		return fmt.Errorf("datacenter %s is no longer known", name)
	}
	u := url.URL{Scheme: "http", Host: "cluster", Path: path, RawQuery: query} // the transport chooses the address
	if err := (jsonclient.Client{Transport: transport, Header: h, MaxBytes: maxResponseBytes}).Read(ctx, u.String(), into); err != nil {
		return fmt.Errorf("datacenter %s: %w", name, err)
	}
	return nil
}
