// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestLease(t *testing.T) {
	now := time.Now()
	ago := func(ms int) time.Time { return now.Add(-time.Duration(ms) * time.Millisecond) }
	l := newLease("a")
	if !l.since(1, now).IsZero() {
		t.Error("a lease without voters")
	}
	l.setVoters([]raft.ServerID{"a", "b", "c"})
	l.acked("b", 3, ago(40), 10)
	l.acked("c", 3, ago(90), 10)
	l.acked("b", 3, ago(60), 9) // an older acknowledgement that arrives late
	l.acked("x", 3, now, 10)    // not a voter
	if got := l.since(3, now); !got.Equal(ago(40)) {
		t.Errorf("the majority is from %v ago", now.Sub(got))
	}
	if !l.since(4, now).IsZero() {
		t.Error("acknowledgements of another term count")
	}
	l.acked("c", 4, ago(10), 11)
	if got := l.since(4, now); !got.Equal(ago(10)) {
		t.Errorf("term 4: %v ago", now.Sub(got))
	}
	l.acked("b", 3, now, 11) // from an earlier term
	l.setVoters([]raft.ServerID{"a", "b", "c", "d", "e"})
	if !l.since(4, now).IsZero() {
		t.Error("two of five are a majority")
	}
}

func TestMajorityWith(t *testing.T) {
	for name, tc := range map[string]struct {
		voters []raft.ServerID
		other  string
		want   bool
	}{
		"two voters":            {[]raft.ServerID{"a", "b"}, "b", true},
		"three voters":          {[]raft.ServerID{"a", "b", "c"}, "b", true},
		"four voters":           {[]raft.ServerID{"a", "b", "c", "d"}, "b", false},
		"leader is a non-voter": {[]raft.ServerID{"b", "c"}, "b", false},
		"other is a non-voter":  {[]raft.ServerID{"a", "b"}, "c", false},
		"the leader itself":     {[]raft.ServerID{"a", "b"}, "a", false},
	} {
		l := newLease("a")
		l.setVoters(tc.voters)
		if got := l.majorityWith([]byte(tc.other)); got != tc.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
