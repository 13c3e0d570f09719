// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import "testing"

func TestNames(t *testing.T) {
	for _, tc := range []struct {
		names Names
		want  string // empty if the metric is excluded
	}{
		{Names{}, "raft.apply"},
		{Names{Prefix: "consul"}, "consul.raft.apply"},
		{Names{Prefix: "consul", Rules: []string{"-raft"}}, "consul.raft.apply"},
		{Names{Prefix: "consul", Rules: []string{"-consul.raft"}}, ""},
		{Names{Rules: []string{"+consul.raft.apply", "-consul.raft", ""}}, "raft.apply"},
		{Names{Rules: []string{"-consul.raft", "+consul.raft"}}, ""},
		{Names{Rules: []string{"+consul.raft"}, ExcludeOthers: true}, "raft.apply"},
		{Names{Rules: []string{"+kv"}, ExcludeOthers: true}, ""},
		{Names{Rules: []string{"+"}, ExcludeOthers: true}, "raft.apply"},
	} {
		if name, served := tc.names.of("raft.apply"); served != (tc.want != "") || served && name != tc.want {
			t.Errorf("%+v: got %q and %t, want %q", tc.names, name, served, tc.want)
		}
	}
}
