// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
)

func TestRequestLeavesPausedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &partition{}
		p.view.Store(&leaderView{id: "a", addr: "a:1", term: 1, changed: make(chan struct{})})
		time.AfterFunc(time.Second, func() { close(p.view.Swap(&leaderView{changed: make(chan struct{})}).changed) })
		time.AfterFunc(2*time.Second, func() { close(p.view.Swap(&leaderView{id: "b", addr: "b:1", term: 2}).changed) })
		start := time.Now()
		err := p.atLeader(t.Context(), 7*time.Second, nil, func(ctx context.Context, to peernet.Peer) error {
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
