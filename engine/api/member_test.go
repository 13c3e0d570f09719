// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"strings"
	"testing"
)

func TestDifferences(t *testing.T) {
	member := func(name, addr string, status int, role string) Member {
		return Member{Name: name, Addr: addr, Port: 8300, Status: status, Tags: map[string]string{"role": role}, Source: "gossip"}
	}
	a, b := RaftServer{ID: "a", Node: "a", Address: "10.0.0.1:8300", Voter: true}, RaftServer{ID: "b.7c1e", Node: "b", Address: "10.0.0.2:8300", Voter: true}
	alive := member("a", "10.0.0.1", MemberAlive, "consul")
	for _, tc := range []struct {
		name    string
		members []Member
		want    string
	}{
		{"the same", []Member{alive, member("b", "10.0.0.2", MemberAlive, "consul"), member("web", "10.0.0.9", MemberAlive, "node")}, ""},
		{"a peer without a member", []Member{alive}, "server b.7c1e is not in the member list"},
		{"a server that does not gossip", []Member{alive, {Name: "b", Status: MemberAlive, Source: "raft"}}, "server b.7c1e is not in the member list"},
		{"a failed server", []Member{alive, member("b", "10.0.0.2", MemberFailed, "consul")}, "server b.7c1e has failed"},
		{"a server that left", []Member{alive, member("b", "10.0.0.2", MemberLeft, "consul")}, "server b.7c1e has left"},
		{"an address that changed", []Member{alive, member("b", "10.0.1.2", MemberAlive, "consul")}, "server b.7c1e has changed its address"},
		{"a member without a peer", []Member{alive, member("b", "10.0.0.2", MemberAlive, "consul"), member("d", "10.0.0.4", MemberAlive, "consul")}, "node d is a member but not a raft peer"},
		{"a server that became a client", []Member{alive, member("b", "10.0.0.2", MemberAlive, "node")}, "node b is a client"},
	} {
		got := Differences([]RaftServer{a, b}, tc.members)
		if tc.want == "" && len(got) > 0 || tc.want != "" && (len(got) != 1 || !strings.HasPrefix(got[0].What, tc.want) || got[0].Next == "") {
			t.Errorf("%s: %v", tc.name, got)
		}
	}
	failed := []Member{alive, member("b", "10.0.0.2", MemberFailed, "consul")}
	if got := Differences([]RaftServer{a, b}, failed); !strings.Contains(got[0].Next, "holdfast operator recover") {
		t.Errorf("without a leader: %v", got)
	}
	a.Leader = true
	if got := Differences([]RaftServer{a, b}, failed); !strings.HasSuffix(got[0].Next, "remove-peer -id b.7c1e") {
		t.Errorf("with a leader: %v", got)
	}
}
