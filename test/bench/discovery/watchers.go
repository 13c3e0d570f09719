// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"
)

// A watcher repeats a blocking query.
type watcher struct {
	caller
	path  string // ends in ? or &
	parse parser
	last  atomic.Pointer[sighting]
}

// A sighting is a state, and when a watcher first received it.
type sighting struct {
	state int
	at    time.Time
}

// watchers are running watchers, with one goroutine each.
type watchers struct {
	all       []*watcher
	timeout   time.Duration
	responses atomic.Int64
	cancel    context.CancelFunc
	running   sync.WaitGroup
}

// watch starts -size/5 watchers from the current index, and returns when the nodes have finished the work of accepting
// them. The caller must call stop unless there is an error.
func (t *trial) watch(ctx context.Context, create func(i int) *watcher) (*watchers, error) {
	ws := &watchers{timeout: t.timeout}
	// Watchers of one path share their first read, which would otherwise cost as much as a run.
	var first []*watcher
	position := map[string]int{}
	for i := range t.size.Watchers {
		w := create(i)
		ws.all = append(ws.all, w)
		if _, ok := position[w.path]; !ok {
			position[w.path], first = len(first), append(first, w)
		}
	}
	indexes := make([]uint64, len(first))
	err := each(ctx, len(first), 16, func(ctx context.Context, i int) error {
		return t.await(ctx, "a first read", func(ctx context.Context) error { return first[i].poll(ctx, &indexes[i]) })
	})
	if err != nil {
		return nil, err
	}
	for _, w := range ws.all {
		w.last.Store(first[position[w.path]].last.Load())
	}

	var watching context.Context
	var waiting atomic.Int64
	watching, ws.cancel = context.WithCancel(ctx)
	for _, w := range ws.all {
		sent := sync.OnceFunc(func() { waiting.Add(1) })
		traced := httptrace.WithClientTrace(watching, &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { sent() }})
		ws.running.Go(func() { ws.run(traced, w, indexes[position[w.path]], t.fail) })
	}
	err = t.await(ctx, "the watchers", func(context.Context) error {
		if n := len(ws.all) - int(waiting.Load()); n > 0 {
			return fmt.Errorf("%d have not sent their request", n)
		}
		return nil
	})
	if err == nil {
		err = t.settle(ctx, t.limit)
	}
	if err != nil {
		ws.stop()
		return nil, err
	}
	return ws, nil
}

func (ws *watchers) run(ctx context.Context, w *watcher, index uint64, fail func(error)) {
	for {
		switch err := w.poll(ctx, &index); {
		case ctx.Err() != nil:
			return
		case err != nil:
			fail(err)
			_ = sleep(ctx, 250*time.Millisecond) // the next request notices a cancellation
		default:
			ws.responses.Add(1)
		}
	}
}

// poll sends one query, and advances the index.
func (w *watcher) poll(ctx context.Context, index *uint64) error {
	return w.send(ctx, http.MethodGet, fmt.Sprintf("%swait=10m&index=%d", w.path, *index), nil, func(r response) error {
		previous := *index
		if *index = r.index; r.index < max(previous, 1) {
			return wrongf("the index went from %d to %d", previous, r.index)
		}
		state, err := w.parse(r)
		if last := w.last.Load(); err == nil && (last == nil || last.state != state) {
			w.last.Store(&sighting{state, r.received})
		}
		return err
	})
}

// await waits until each watcher i has received the state want(i), and returns the time at which the last one did. After
// the timeout, it returns the current time and an error.
func (ws *watchers) await(ctx context.Context, want func(i int) int) (last time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, ws.timeout)
	defer cancel()
	missing := 0
	for i, w := range ws.all {
		for w.last.Load().state != want(i) && ctx.Err() == nil {
			_ = sleep(ctx, 2*time.Millisecond) // the loop checks the context
		}
		if seen := w.last.Load(); seen.state != want(i) {
			missing++
		} else if seen.at.After(last) {
			last = seen.at
		}
	}
	if missing > 0 {
		return time.Now(), fmt.Errorf("%d of %d watchers did not receive a change within %v", missing, len(ws.all), ws.timeout)
	}
	return last, nil
}

func (ws *watchers) stop() {
	ws.cancel()
	ws.running.Wait()
}
