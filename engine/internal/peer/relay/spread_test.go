// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestRanked(t *testing.T) {
	const nodes = 10_000
	servers := []string{"10.0.0.1:8300", "10.0.0.2:8300", "10.0.0.3:8300", "10.0.0.4:8300", "10.0.0.5:8300"}
	pairs := map[[2]string]int{} // by the first and the second choice
	for i := range nodes {
		node := fmt.Sprint("web-", i)
		order := ranked(node, servers)
		pairs[[2]string(order)]++
		rest := slices.DeleteFunc(order, func(s string) bool { return s == servers[0] })
		if got := ranked(node, servers[1:]); !slices.Equal(got, rest) {
			t.Fatalf("removing a server changes the order of %s from %v to %v", node, rest, got)
		}
	}
	even := nodes / (len(servers) * (len(servers) - 1))
	for pair, count := range pairs {
		if count < even*8/10 || count > even*12/10 {
			t.Errorf("%d nodes prefer %v, want about %d", count, pair, even)
		}
	}
}

func TestNodesSpreadAndReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Members.Run probes every second, which would be most of the test's cost, so only a few nodes run it.
		const nodes, withMembers = 90, 6
		n := &network{}
		start := func(name string) {
			n.Store(name, healthy(func(r *http.Request) (*http.Response, error) {
				switch {
				case r.URL.Path == "/v1/status/peers":
					return responds(200, `["a","b","c"]`)(r)
				case r.URL.Query().Has("index"):
					return after(5*time.Minute, responds(200, name))(r)
				}
				return responds(200, name)(r)
			}))
		}
		for _, name := range []string{"a", "b", "c"} {
			start(name)
		}
		var relays []*Relay
		for i := range nodes {
			r, _ := newRelay(t, refuses, refuses)
			r.Transport = n
			relays = append(relays, r)
			node := fmt.Sprint("web-", i)
			if i >= withMembers {
				servers := ranked(node, []string{"a", "b", "c"})
				r.Servers = func() []string { return servers }
				go r.rebalance(t.Context())
				continue
			}
			m := &Members{
				Relay: r, Node: node,
				Seeds: func(context.Context) []string { return []string{"a"} }, Gossiped: func() map[string]string { return nil },
			}
			r.Servers = m.List
			go m.Run(t.Context())
		}
		get := func(r *Relay, query string) string {
			w := httptest.NewRecorder()
			r.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/kv/k?"+query, http.NoBody))
			return w.Body.String()
		}
		shares := func() (used []string, count map[string]int) {
			count = map[string]int{}
			for _, r := range relays {
				used = append(used, get(r, "stale"))
				count[used[len(used)-1]]++
			}
			return used, count
		}
		before, count := shares()
		if min(count["a"], count["b"], count["c"]) < nodes/5 {
			t.Fatalf("the servers have %v nodes", count)
		}
		if first := before[:withMembers]; !slices.Contains(first, "a") || !slices.Contains(first, "b") && !slices.Contains(first, "c") {
			t.Fatalf("the nodes that run Members use %v", first)
		}
		displaced := count["a"]

		n.Delete("a")
		time.Sleep(maxRebalanceInterval) // by then the nodes' attempts to rebalance are no longer aligned with their start
		during, count := shares()
		if min(count["b"], count["c"]) < nodes*2/5 {
			t.Errorf("without a, the servers have %v nodes", count)
		}
		moved := slices.Index(before, "a")
		watch := make(chan string, 1)
		go func() { watch <- get(relays[moved], "index=1&wait=5m") }()
		synctest.Wait()

		start("a")
		time.Sleep(time.Second)
		if _, count = shares(); count["a"] > displaced/3 {
			t.Errorf("%d of %d nodes returned within a second", count["a"], displaced)
		}
		time.Sleep(returnWithin - time.Second)
		if now, count := shares(); !slices.Equal(now, before) {
			t.Errorf("not all nodes have returned: the servers have %v", count)
		}
		if got := <-watch; got != during[moved] {
			t.Errorf("a watch at %s was moved to %s", during[moved], got)
		}
	})
}

func TestOwnWatchFollowsTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newRelay(t, healthy(hangs), healthy(responds(200, "b")))
		w := httptest.NewRecorder()
		go r.ServeHTTP(w, httptest.NewRequestWithContext(InBackground(t.Context()), http.MethodGet, "/v1/kv/k?stale&index=1&wait=5m", http.NoBody))
		time.Sleep(time.Minute)
		if !r.tryToUse(t.Context(), "b") {
			t.Fatal("b is not ready")
		}
		if synctest.Wait(); w.Body.String() != "b" {
			t.Errorf("the watch has returned %q, want the response of b", w.Body)
		}
		time.Sleep(downTTL)
		if got := r.verdictOf("a").health; got != down {
			t.Errorf("the link to a is still open, and %v", got)
		}
	})
}
