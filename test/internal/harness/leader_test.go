// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package harness

import (
	"testing"
)

func TestLeaderAt(t *testing.T) {
	servers := []string{"127.0.35.1:8300", "127.0.35.2:8300"}
	if i, err := LeaderAt(servers, servers[1]); i != 1 || err != nil {
		t.Errorf("got %d, %v; want 1", i, err)
	}
	for _, bad := range []string{"", "127.0.35.9:8300"} {
		if _, err := LeaderAt(servers, bad); err == nil {
			t.Errorf("LeaderAt(%q) succeeded, want an error", bad)
		}
	}
}

func TestLeader(t *testing.T) {
	former := Status{Leader: true, Term: 1}
	current := Status{Leader: true, Term: 2}
	candidate := Status{Term: 3}
	for want, servers := range [][]Status{{current, former, candidate}, {former, current, candidate}, {candidate, former, current}} {
		if got, err := Leader(servers); got != want || err != nil {
			t.Errorf("%+v: got %d, %v; want %d", servers, got, err, want)
		}
	}
	if _, err := Leader([]Status{candidate}); err == nil {
		t.Error("a candidate counts as the leader")
	}
}
