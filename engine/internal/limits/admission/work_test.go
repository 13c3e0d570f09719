// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

func TestLargeResponsesTakeTurns(t *testing.T) {
	for name, tc := range map[string]struct {
		traits routeattr.Set
		size   int
		waits  bool
	}{
		"a small response": {0, freeSendBytes, false},
		"a large response": {0, freeSendBytes + 1, true},
		"the status":       {routeattr.Unlimited, 2 * freeSendBytes, false},
		"a snapshot":       {routeattr.Stream, 2 * freeSendBytes, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newController(Limits{})
			c.gate = cpugate.New(0, nil)
			ctx, cancel := context.WithTimeout(WithConn(t.Context(), admitted(c, &Conn{})), time.Second)
			defer cancel()
			handler := c.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, tc.size)) }),
				func(string) routeattr.Set { return tc.traits }, func(*http.Request, bool) (budget.Client, bool) { return numbered(1), false })
			handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/", http.NoBody))
			if waited := ctx.Err() != nil; waited != tc.waits {
				t.Errorf("%s waited: %t", name, waited)
			}
		})
	}
}

func TestOnlyManyHeadersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newController(Limits{})
		c.gate = cpugate.New(0, nil)
		conn := admitted(c, &Conn{})
		if refusal := conn.awaitParsing([]byte(strings.Repeat(strings.Repeat("x", 100)+"\n", freeLines))); refusal != nil {
			t.Errorf("long lines: %v", refusal)
		}
		if refusal := conn.awaitParsing([]byte("a: b\n")); refusal == nil || refusal.Limit != cpugate.CPU {
			t.Errorf("one more line: %v", refusal)
		}
	})
}

// A backlog of writes may take any time while they complete, and another host of the token does not wait for it.
func TestQueueThatMovesFailsNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newController(Limits{})
		write := func(host string) {
			ticket, err := c.Write(t.Context(), "default", 400_000, func() budget.Client { return numbered(1).At(budget.Address(netip.MustParseAddr(host))) })
			if err != nil {
				t.Error(err)
				return
			}
			time.Sleep(time.Second)
			ticket.Completed()
			ticket.Release()
		}
		var backlog sync.WaitGroup
		start := time.Now()
		for range 200 {
			backlog.Go(func() { write("10.0.0.1") })
		}
		synctest.Wait()
		write("10.0.0.2")
		other := time.Since(start)
		backlog.Wait()
		if all := time.Since(start); other != 2*time.Second || all < 2*c.queue.maxWait {
			t.Errorf("the other host took %v, and the backlog %v", other, all)
		}
	})
}
