// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitingRequestsShareOneLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const watches = 100
		r, n := newRelay(t, healthy(hangs), healthy(responds(200, "b")))
		waiting := func() (count int) {
			synctest.Wait()
			r.mu.Lock()
			defer r.mu.Unlock()
			for _, l := range r.mu.links {
				count += l.waiting
			}
			return count
		}
		var wg sync.WaitGroup
		for range watches {
			wg.Go(func() {
				w := httptest.NewRecorder()
				if r.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/kv/k?index=1&wait=5m", http.NoBody)); w.Body.String() != "b" {
					t.Errorf("a watch returned %q", w.Body)
				}
			})
		}
		time.Sleep(time.Minute)
		if got := waiting(); got != watches {
			t.Errorf("%d of %d watches wait on a link", got, watches)
		}
		n.Store("a", hangs)
		start := time.Now()
		if wg.Wait(); time.Since(start) > 4*time.Second {
			t.Errorf("the watches moved after %v", time.Since(start))
		}
		if waiting() != 0 {
			t.Error("a completed request keeps its link open")
		}
	})
}
