// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
)

func TestResetReason(t *testing.T) {
	for name, tc := range map[string]struct {
		since   uint64
		scope   string
		reaches bool
		want    api.ResetReason
		now     bool
	}{
		"first request":           {0, "", false, api.ResetInitial, true},
		"known index":             {5, "s", true, "", false},
		"known index, no scope":   {5, "", true, "", false},
		"other scope":             {5, "other", true, api.ResetScope, true},
		"lagging server":          {20, "s", true, "", false},
		"future index, no scope":  {20, "", true, api.ResetHistory, true},
		"deletions are forgotten": {5, "s", false, api.ResetHistory, false},
	} {
		if got, now := resetReason(tc.since, tc.scope, history{"s", 10, tc.reaches}); got != tc.want || now != tc.now {
			t.Errorf("%s: got %q, %v; want %q, %v", name, got, now, tc.want, tc.now)
		}
	}
}

func TestBodyBudget(t *testing.T) {
	var b bodyBudget
	data := make([]byte, maxSharedBytes)
	bodies := make([]*memo.Body, maxSendingBytes/maxSharedBytes)
	for i := range bodies {
		if bodies[i] = memo.NewBody(data); !b.acquire(bodies[i]) {
			t.Fatalf("body %d was refused", i)
		}
	}
	extra := memo.NewBody(data)
	if b.acquire(extra) || !b.acquire(bodies[0]) || !b.acquire(memo.NewBody(data[:flushBytes])) {
		t.Error("a full budget must admit only small bodies, and those that are already being sent")
	}
	if b.release(bodies[0]); b.acquire(extra) {
		t.Error("a body no longer counts, although it still has a sender")
	}
	if b.release(bodies[0]); !b.acquire(extra) {
		t.Error("a body still counts after its last sender")
	}
}
