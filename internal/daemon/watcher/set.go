// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package watcher

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// A Dialer connects to the HTTP API of the node, regardless of the address that it is given.
type Dialer func(ctx context.Context, network, address string) (net.Conn, error)

// A Set runs watches, each with one invocation of its handler at a time. It is not safe for concurrent use.
type Set struct {
	dial    Dialer
	log     hclog.Logger
	running []*started
}

type started struct {
	Watch
	cancel context.CancelFunc
	wg     sync.WaitGroup // the query and the handler
}

// NewSet returns a set without watches.
func NewSet(dial Dialer, log hclog.Logger) *Set { return &Set{dial: dial, log: log} }

// Replace makes the set run these watches. Unchanged ones continue. A new one invokes its handler with the current
// result, and the handler of a removed one is killed.
func (s *Set) Replace(watches []Watch) {
	var kept []*started
	var added []Watch
	for _, w := range watches {
		if i := slices.IndexFunc(s.running, func(r *started) bool { return reflect.DeepEqual(r.Watch, w) }); i >= 0 {
			kept = append(kept, s.running[i])
			s.running = slices.Delete(s.running, i, i+1)
		} else {
			added = append(added, w)
		}
	}
	for _, r := range s.running {
		r.cancel()
	}
	for _, r := range s.running {
		r.wg.Wait()
	}
	s.running = kept
	for _, w := range added {
		s.running = append(s.running, s.start(w))
	}
}

// Close stops all watches and waits for their handlers.
func (s *Set) Close() { s.Replace(nil) }

func (s *Set) start(w Watch) *started {
	ctx, cancel := context.WithCancel(context.Background())
	r := &started{Watch: w, cancel: cancel}
	log := s.log.With("type", w.Type, "of", cmp.Or(w.Key, w.Prefix, w.Service, w.State, w.Name))
	changes := make(chan Change) // from the query to the handler; never closed
	r.wg.Go(func() { s.follow(ctx, &r.Watch, changes, log) })
	r.wg.Go(func() {
		for {
			select {
			case change := <-changes:
				if output, err := r.handle(ctx, change); err == nil {
					log.Debug("the handler succeeded", "index", change.Index, "output", output)
				} else if ctx.Err() == nil {
					log.Error("the handler failed", "index", change.Index, "error", err, "output", output)
				}
			case <-ctx.Done():
				return
			}
		}
	})
	return r
}

// maxRetryAfter is the longest pause before a watch that has never had a result is retried.
const maxRetryAfter = 8 * time.Second

func (s *Set) follow(ctx context.Context, w *Watch, changes chan<- Change, log hclog.Logger) {
	cfg := api.Config{Addresses: []string{"localhost:80"}, DialContext: s.dial, Datacenter: w.Datacenter}
	if w.Token != "" {
		cfg.Header = http.Header{"X-Consul-Token": {w.Token}}
	}
	c, err := api.New(cfg)
	if err != nil {
		log.Error("cannot start the watch", "error", err)
		return
	}
	defer c.Close()
	failed := func(err error) { log.Warn("the query failed, and is retried", "error", err) }
	logged := ""
	for delay := retryAfter; ; delay = min(2*delay, maxRetryAfter) {
		err := w.Follow(ctx, c, changes, failed)
		if ctx.Err() != nil {
			return
		}
		if err.Error() != logged {
			logged = err.Error()
			failed(err)
		}
		retry.Sleep(ctx, delay)
	}
}
