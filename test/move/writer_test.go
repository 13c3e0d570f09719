// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"
)

// A writer writes one new key after another, and reads each of them back. It also overwrites and deletes earlier ones.
type writer struct {
	f      *fleet
	api    *endpoint
	prefix string
	// onlyConsul means that it calls Consul's servers.
	onlyConsul bool
	mu         struct {
		sync.Mutex
		acknowledged int
		// values has the value of each key whose last write was acknowledged. It is empty for a deleted key.
		values  map[string]string
		longest time.Duration
	}
}

// keyAge is how many writes pass before a key is changed again, so that an earlier pass has copied it.
const keyAge = 20

func (f *fleet) startWriter(name string, api *endpoint) *writer {
	w := &writer{f: f, api: api, prefix: "written/" + name + "/"}
	w.mu.values = map[string]string{}
	n := 0
	f.repeat("the writer on "+name, 100*time.Millisecond, func(ctx context.Context) error {
		n++
		old := w.prefix + strconv.Itoa(n-keyAge)
		var err error
		switch {
		case n > keyAge && n%4 == 0:
			err = w.change(ctx, http.MethodPut, old, "overwritten")
		case n > keyAge && n%4 == 2:
			err = w.change(ctx, http.MethodDelete, old, "")
		}
		if err != nil {
			return err
		}
		return w.write(ctx, w.prefix+strconv.Itoa(n))
	})
	return w
}

// startStubbornWriter starts a writer that repeats each change with a new value until it is acknowledged, and then leaves the key
// alone. An earlier attempt that arrives late therefore shows. Its failures are no disruptions.
func (f *fleet) startStubbornWriter(name string, api *endpoint, timeout time.Duration) *writer {
	w := &writer{f: f, api: api, prefix: "written/" + name + "/"}
	w.mu.values = map[string]string{}
	attempt := 0
	f.repeat("the stubborn writer", 50*time.Millisecond, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		attempt++
		method, key := w.stubbornChange(w.acknowledged())
		value := ""
		if method == http.MethodPut {
			value = fmt.Sprint("attempt ", attempt)
		}
		w.mu.Lock()
		delete(w.mu.values, key)
		w.mu.Unlock()
		if _, err := api.call(ctx, method, "/v1/kv/"+key, value); err == nil {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.mu.values[key] = value
			w.mu.acknowledged++
		}
		return nil
	})
	return w
}

// stubbornChange returns a stubborn writer's change with a number. Every second one creates a key, and the others overwrite or
// delete an old one.
func (w *writer) stubbornChange(n int) (method, key string) {
	switch old := n/2 - keyAge; {
	case n%2 == 0 || old < 0:
		return http.MethodPut, w.prefix + strconv.Itoa(n/2)
	case old%2 == 0:
		return http.MethodPut, w.prefix + strconv.Itoa(old)
	default:
		return http.MethodDelete, w.prefix + strconv.Itoa(old)
	}
}

// overwriteNext writes the keys of a stalled stubborn writer's next changes through another API.
func (w *writer) overwriteNext(api *endpoint) {
	api.t.Helper()
	for i := range keyAge {
		_, key := w.stubbornChange(w.acknowledged() + i)
		api.must(http.MethodPut, "/v1/kv/"+key, "older")
		w.mu.Lock()
		w.mu.values[key] = "older"
		w.mu.Unlock()
	}
}

// startWriters starts a writer on each client.
func (f *fleet) startWriters() (all writers) {
	for _, m := range f.clients {
		all = append(all, f.startWriter(m.name, m.local(appToken)))
	}
	return all
}

func (w *writer) write(ctx context.Context, key string) error {
	if err := w.change(ctx, http.MethodPut, key, key); err != nil {
		return err
	}
	_, err := w.api.call(ctx, http.MethodGet, "/v1/kv/"+key+"?consistent", "")
	if isNotFound(err) {
		w.f.t.Errorf("%s a consistent read lacks %s, which was just written", now(), key)
	}
	return err
}

// change writes or deletes a key. Its value is unknown unless that is acknowledged.
func (w *writer) change(ctx context.Context, method, key, value string) error {
	w.mu.Lock()
	_, known := w.mu.values[key]
	delete(w.mu.values, key)
	w.mu.Unlock()
	began := time.Now()
	_, err := w.api.call(ctx, method, "/v1/kv/"+key, value)
	w.f.journal.countWrite(err)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if known || value == key { // otherwise the key's first write has failed, and may still arrive
		w.mu.values[key] = value
	}
	w.mu.acknowledged++
	w.mu.longest = max(w.mu.longest, time.Since(began))
	return nil
}

func (w *writer) acknowledged() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.acknowledged
}

func (w *writer) values() map[string]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.mu.values)
}

// awaitProgress returns when a write that began after the call has been acknowledged.
func (w *writer) awaitProgress() {
	w.f.t.Helper()
	before := w.acknowledged()
	eventually(w.f.t, func() error {
		if w.acknowledged() < before+2 {
			return fmt.Errorf("no key is written below %s", w.prefix)
		}
		return nil
	})
}

type writers []*writer

// verify waits until every writer makes progress, and checks that a server has all acknowledged writes.
func (all writers) verify(server *endpoint) {
	server.t.Helper()
	for _, w := range all {
		if !w.onlyConsul || server.unnoticed {
			w.awaitProgress()
		}
		type entry struct {
			Key   string
			Value []byte
		}
		before := w.values()
		stored := map[string]string{}
		for _, e := range decode[[]entry](server.t, server.await(http.MethodGet, "/v1/kv/"+w.prefix+"?recurse&consistent", "")) {
			stored[e.Key] = string(e.Value)
		}
		var lost []string
		for key, want := range w.values() {
			if earlier, known := before[key]; known && earlier == want && stored[key] != want {
				lost = append(lost, fmt.Sprintf("%s is %q instead of %q", key, stored[key], want))
			}
		}
		if len(lost) > 0 {
			server.t.Errorf("%s lacks %d acknowledged writes: %s", server.url, len(lost), slices.Min(lost))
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
