// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package revocation

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // it fails if a goroutine remains
		var w Watcher[string]
		var checks, revoked atomic.Int32
		var deleted atomic.Bool
		errDeleted := errors.New("deleted")
		watch := func(key string) func() {
			return w.Watch(key, func(context.Context) error {
				if checks.Add(1); key == "a" && deleted.Load() {
					return errDeleted
				}
				return nil
			}, func(err error) {
				if !errors.Is(err, errDeleted) {
					t.Errorf("revoked with %v", err)
				}
				revoked.Add(1)
			})
		}
		expect := func(wantChecks, wantRevoked int32) {
			t.Helper()
			synctest.Sleep(Interval)
			if c, r := checks.Swap(0), revoked.Swap(0); c != wantChecks || r != wantRevoked {
				t.Errorf("%d checks and %d revocations, want %d and %d", c, r, wantChecks, wantRevoked)
			}
		}
		defer watch("a")()
		defer watch("a")()
		defer watch("b")()
		watch("a")()
		expect(2, 0)
		deleted.Store(true)
		expect(2, 2)
		deleted.Store(false) // the same secret is valid again
		defer watch("a")()
		expect(2, 0)
	})
}
