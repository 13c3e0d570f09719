// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package prepared

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

const (
	// askTime is how long another datacenter may take to answer, where whoever asks has no less.
	askTime = 2 * time.Second
	// measureEvery is for how long a measured distance counts.
	measureEvery = time.Minute
	// silence is for how long a datacenter that did not answer is asked after the others.
	silence   = 10 * time.Second
	maxAnswer = 16 << 20
)

// Others are the clusters of other datacenters. Its methods are safe for concurrent use.
type Others struct {
	there map[string]http.RoundTripper

	measuring chan struct{} // held by whoever measures; depth 1; never closed
	mu        struct {
		sync.Mutex
		far    map[string]time.Duration // round trips as last measured; Unknown where it did not answer
		at     time.Time
		silent map[string]time.Time // since when a datacenter has not answered
	}
}

// Unknown is how far a datacenter is that does not answer.
const Unknown = time.Duration(math.MaxInt64)

// NewOthers takes who answers for each datacenter, by names in small letters.
func NewOthers[T http.RoundTripper](there map[string]T) *Others {
	o := &Others{there: map[string]http.RoundTripper{}, measuring: make(chan struct{}, 1)}
	o.mu.silent = map[string]time.Time{}
	for name, t := range there {
		o.there[name] = t
	}
	return o
}

// names are those of all, in order, or the nearest first.
func (o *Others) names(ctx context.Context, byDistance bool) []string {
	names := slices.Sorted(maps.Keys(o.there))
	if byDistance && len(names) > 1 {
		far := o.Distances(ctx)
		slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(far[a], far[b]) })
	}
	return names
}

// Distances are the round trips to the others. They are measured when somebody wants them and the last time is a minute ago.
// Meanwhile the old ones count.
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
	for name := range o.there {
		wg.Go(func() {
			d := o.measure(ctx, name)
			mu.Lock()
			defer mu.Unlock()
			next[name] = d
		})
	}
	wg.Wait()
	if ctx.Err() != nil { // nobody waited for the answers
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
	return o.mu.far, o.mu.far != nil && time.Since(o.mu.at) < measureEvery
}

// lately puts those last that did not answer a moment ago: who looks for a service need not wait for them again.
func (o *Others) lately(names []string) []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	silent := func(name string) int {
		if since, ok := o.mu.silent[name]; ok && time.Since(since) < silence {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(names, func(a, b string) int { return silent(a) - silent(b) })
	return names
}

// note notes whether a datacenter answered.
func (o *Others) note(name string, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err == nil {
		delete(o.mu.silent, name)
	} else {
		o.mu.silent[name] = time.Now()
	}
}

// measure times a question that any node answers from memory. The first one may have to connect.
func (o *Others) measure(ctx context.Context, name string) time.Duration {
	ctx, cancel := patience(ctx)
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

// patience leaves half of the time for the others.
func patience(ctx context.Context) (context.Context, context.CancelFunc) {
	wait := askTime
	if until, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(until)/2)
	}
	return context.WithTimeout(ctx, wait)
}

// instances are those of a service in another datacenter, whatever their state.
func (o *Others) instances(ctx context.Context, name, service string, a *Ask) (all []api.ServiceEntry, err error) {
	bound, cancel := patience(ctx)
	defer cancel()
	err = o.get(bound, name, "/v1/health/service/"+service, a.Query, a.Header, &all)
	if ctx.Err() == nil { // else it is whoever asked that is gone
		o.note(name, err)
	}
	return all, err
}

func (o *Others) get(ctx context.Context, name, path, query string, h http.Header, into any) error {
	u := url.URL{Scheme: "http", Host: "cluster", Path: path, RawQuery: query} // the transport knows the way
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), http.NoBody)
	if err != nil {
		return err
	}
	maps.Copy(r.Header, h)
	resp, err := o.there[name].RoundTrip(r)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }() // it was only read
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the datacenter %s returned %s", name, resp.Status)
	}
	return json.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(into)
}
