// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package move

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"
)

// A writer writes one new key after another, and reads each of them back.
type writer struct {
	f      *fleet
	api    *endpoint
	prefix string
	mu     struct {
		sync.Mutex
		acknowledged []string
		longest      time.Duration
	}
}

func (f *fleet) startWriter(name string, api *endpoint) *writer {
	w := &writer{f: f, api: api, prefix: "written/" + name + "/"}
	n := 0
	f.repeat("the writer on "+name, 100*time.Millisecond, func(ctx context.Context) error {
		n++
		return w.write(ctx, w.prefix+strconv.Itoa(n))
	})
	return w
}

// startWriters starts a writer on each client.
func (f *fleet) startWriters() (all writers) {
	for _, m := range f.clients {
		all = append(all, f.startWriter(m.name, m.local(appToken)))
	}
	return all
}

func (w *writer) write(ctx context.Context, key string) error {
	began := time.Now()
	if _, err := w.api.call(ctx, http.MethodPut, "/v1/kv/"+key, key); err != nil {
		return err
	}
	w.record(key, time.Since(began))
	_, err := w.api.call(ctx, http.MethodGet, "/v1/kv/"+key+"?consistent", "")
	if isNotFound(err) {
		w.f.t.Errorf("%s a consistent read lacks %s, which was just written", now(), key)
	}
	return err
}

func (w *writer) record(key string, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.acknowledged = append(w.mu.acknowledged, key)
	w.mu.longest = max(w.mu.longest, took)
}

func (w *writer) acknowledged() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.mu.acknowledged)
}

// awaitProgress returns when a write that began after the call has been acknowledged.
func (w *writer) awaitProgress() {
	w.f.t.Helper()
	before := len(w.acknowledged())
	eventually(w.f.t, func() error {
		if len(w.acknowledged()) < before+2 {
			return fmt.Errorf("no key is written below %s", w.prefix)
		}
		return nil
	})
}

type writers []*writer

// verify waits until every writer makes progress, and checks that a server has all acknowledged keys.
func (all writers) verify(server *endpoint) {
	server.t.Helper()
	for _, w := range all {
		w.awaitProgress()
		want := w.acknowledged()
		stored := decode[[]string](server.t, server.await(http.MethodGet, "/v1/kv/"+w.prefix+"?keys&consistent", ""))
		slices.Sort(stored)
		lost := slices.DeleteFunc(want, func(key string) bool {
			_, found := slices.BinarySearch(stored, key)
			return found
		})
		if len(lost) > 0 {
			server.t.Errorf("%s lacks %d acknowledged keys, from %s to %s", server.url, len(lost), lost[0], lost[len(lost)-1])
		}
	}
}

// takeLongest returns the duration of the longest write since the last call.
func (all writers) takeLongest() (longest time.Duration) {
	for _, w := range all {
		w.mu.Lock()
		longest = max(longest, w.mu.longest)
		w.mu.longest = 0
		w.mu.Unlock()
	}
	return longest
}
