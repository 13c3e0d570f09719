// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
)

func TestCheckInterval(t *testing.T) {
	const ms = time.Millisecond
	for name, tc := range map[string]struct {
		leader         LeaderInfo
		age, heartbeat time.Duration
		want           time.Duration
	}{
		"a follower":                 {LeaderInfo{Addr: "a"}, 200 * ms, time.Second, alignedtick.Rest},
		"a leader":                   {LeaderInfo{Addr: "a", Self: true, Ready: true}, 200 * ms, time.Second, alignedtick.Rest},
		"a leader that is not ready": {LeaderInfo{Addr: "a", Self: true}, 0, time.Second, contactInterval},
		"no leader":                  {LeaderInfo{}, 0, time.Second, contactInterval},
		"a lagging follower":         {LeaderInfo{Addr: "a"}, 500 * ms, time.Second, contactInterval},
		"short timeouts":             {LeaderInfo{Addr: "a"}, 0, 500 * ms, contactInterval},
	} {
		if got := checkInterval(&tc.leader, tc.age, tc.heartbeat); got != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}
