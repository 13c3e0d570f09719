// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keyedsem

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestTake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var qs Queues[string]
		var held []func()
		take := func(key string) bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			release, err := qs.Take(ctx, key, 2)
			if err == nil {
				held = append(held, release)
			}
			return err == nil
		}
		if got := [...]bool{take("a"), take("a"), take("a"), take("b")}; got != [...]bool{true, true, false, true} {
			t.Fatalf("turns: %v", got)
		}
		time.AfterFunc(time.Millisecond, held[0])
		if !take("a") {
			t.Error("a released turn was not passed on")
		}
		synctest.Wait() // a release passes its turn on before it leaves the queue
		for _, release := range held[1:] {
			release()
		}
		if len(qs.queues) > 0 {
			t.Errorf("%d unused queues remain", len(qs.queues))
		}
	})
}
