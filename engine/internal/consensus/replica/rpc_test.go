// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

func TestRequestLeavesPausedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &Replica{opts: Options{RetryWindow: 7 * time.Second}}
		r.leaderInfo.latest.Store(&LeaderInfo{ID: "a", Addr: "a:1", Term: 1, Changed: make(chan struct{})})
		time.AfterFunc(time.Second, func() { close(r.leaderInfo.latest.Swap(&LeaderInfo{Changed: make(chan struct{})}).Changed) })
		time.AfterFunc(2*time.Second, func() { close(r.leaderInfo.latest.Swap(&LeaderInfo{ID: "b", Addr: "b:1", Term: 2}).Changed) })
		start := time.Now()
		err := r.OnLeader(t.Context(), nil, func(ctx context.Context, to peernet.Peer) error {
			if to.ID == "a" {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		if took := time.Since(start); err != nil || took != 2*time.Second {
			t.Errorf("%v after %v, want success when b is elected", err, took)
		}
	})
}
