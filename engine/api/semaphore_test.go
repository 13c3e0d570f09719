// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api_test

import (
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// TestLockLimit checks that at most Limit clients hold the lock, that the next one waits for a slot, and that no keys
// are left behind.
func TestLockLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), inMemory(t, newTroubled())
		two := api.LockOptions{Limit: 2}
		first, err := c.Lock(ctx, "jobs/.lock", two)
		must(t, err)
		second, err := c.TryLock(ctx, "jobs/.lock", two)
		must(t, err)
		if _, err := c.TryLock(ctx, "jobs/.lock", two); !errors.Is(err, api.ErrLocked) {
			t.Errorf("TryLock by a third client: %v", err)
		}
		for _, limit := range []int{1, 3} {
			if _, err := c.Lock(ctx, "jobs/.lock", api.LockOptions{Limit: limit}); !errors.Is(err, api.ErrLockLimit) {
				t.Errorf("limit %d while limit 2 is in use: %v", limit, err)
			}
		}
		var third *api.Lock
		go func() {
			l, err := c.Lock(ctx, "jobs/.lock", two)
			if err != nil {
				t.Error(err)
			}
			third = l
		}()
		synctest.Sleep(time.Hour)
		if third != nil || lost(first) || lost(second) {
			t.Fatalf("three clients hold two slots, or a slot was lost: %v, %v", first.Err(), second.Err())
		}
		must(t, c.SessionDestroy(ctx, first.Session(), ""))
		time.Sleep(time.Second)
		if !lost(first) || third == nil || lost(second) {
			t.Fatalf("after destroying a holder's session: lost %v, third %v", first.Err(), third)
		}
		if err := first.Unlock(ctx); !errors.Is(err, api.ErrLockLost) {
			t.Errorf("Unlock of a lost lock: %v", err)
		}
		must(t, second.Unlock(ctx))
		must(t, c.Delete(ctx, "jobs/.lock", api.Write{}))
		if !lost(third) {
			t.Error("the holder did not notice that the holder list was deleted")
		}
		_ = third.Unlock(ctx) // already lost
		if all, _, err := c.List(ctx, "", api.Read{}); err != nil || len(all) != 0 {
			t.Errorf("keys are left: %+v, %v", all, err)
		}
	})
}

// TestUnlockWithoutRight checks that Unlock without write permission eventually returns the denial, and backs off
// between its attempts.
func TestUnlockWithoutRight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const most = 1000
		var denied atomic.Int64
		all := newTroubled()
		ctx, c := t.Context(), inMemory(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/v1/txn" || denied.Add(1) > most {
				all.ServeHTTP(w, r)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusConflict)
			_, _ = w.Write([]byte(`{"Errors": [{"OpIndex": 0, "What": "Permission denied"}]}`)) // a disconnected client is irrelevant
		}))
		l, err := c.Lock(ctx, "jobs/.lock", api.LockOptions{Limit: 2})
		must(t, err)
		if err := l.Unlock(ctx); !errors.As(err, new(*api.TxnError)) {
			t.Errorf("Unlock: %v", err)
		}
		if n := denied.Load(); n > most {
			t.Errorf("Unlock made more than %d attempts", most)
		}
	})
}
