// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
)

// The server holds writes until all have arrived, which is enough concurrency for a client to request multiplexing.
func TestMultiplexIsOptIn(t *testing.T) {
	const writers = 32
	for _, multiplex := range []bool{false, true} {
		var arrived, done sync.WaitGroup
		var upgrades atomic.Int32
		arrived.Add(writers)
		if multiplex {
			arrived.Add(1) // the upgrade request
		}
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Upgrade") != "" {
				upgrades.Add(1)
				if !multiplex {
					return
				}
			}
			arrived.Done()
			arrived.Wait()
			_, _ = w.Write([]byte("true"))
		}))
		c, err := New(Config{Addresses: []string{s.URL}, Multiplex: multiplex})
		if err != nil {
			t.Fatal(err)
		}
		for range writers {
			done.Go(func() {
				if err := c.Put(t.Context(), "k", nil, Write{}); err != nil {
					t.Error(err)
				}
			})
		}
		done.Wait()
		c.Close()
		s.Close()
		if n := upgrades.Load(); (n > 0) != multiplex {
			t.Errorf("Multiplex %t: %d upgrade requests", multiplex, n)
		}
	}
}
