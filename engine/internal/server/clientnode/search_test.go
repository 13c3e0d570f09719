// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"testing"
	"time"
)

func TestSuccessor(t *testing.T) {
	known := []string{"a", "b", "c"}
	for name, tc := range map[string]struct {
		configured string
		clusters   map[string]string
		absent     time.Duration
		want       string
	}{
		"an outage":                        {"a", nil, time.Hour, ""},
		"a rebuild at the same addresses":  {"a", map[string]string{"a": "new", "b": "new"}, time.Second, "new"},
		"a rebuild at other addresses":     {"x", map[string]string{"x": "new"}, absenceLimit, "new"},
		"an emptied server, and a restart": {"a", map[string]string{"a": "new"}, absenceLimit / 2, ""},
		"a server of its own responds":     {"a", map[string]string{"a": "new", "b": "new", "c": "own"}, time.Hour, ""},
		"strangers have the old addresses": {"x", map[string]string{"a": "new", "b": "new", "c": "new"}, time.Hour, ""},
	} {
		if got := successor("own", tc.clusters, []string{tc.configured}, known, nil, tc.absent); got != tc.want {
			t.Errorf("%s: it follows %q, not %q", name, got, tc.want)
		}
	}
}

// The configured address x leads nowhere, unless a case gives it a cluster.
func TestSuccessorAtKnownAddresses(t *testing.T) {
	known := []string{"a", "b", "c"}
	for name, tc := range map[string]struct {
		clusters  map[string]string
		namesakes []string
		want      string
	}{
		"most servers were rebuilt":         {map[string]string{"a": "new", "b": "new"}, []string{"a", "b"}, "new"},
		"most have other names":             {map[string]string{"a": "new", "b": "new", "c": "new"}, []string{"a"}, ""},
		"each has started its own cluster":  {map[string]string{"a": "new", "b": "newer"}, []string{"a", "b"}, ""},
		"a server of its own responds":      {map[string]string{"a": "new", "b": "new", "c": "own"}, known, ""},
		"the configuration leads elsewhere": {map[string]string{"a": "new", "b": "new", "x": "configured"}, []string{"a", "b"}, "configured"},
	} {
		if got := successor("own", tc.clusters, []string{"x"}, known, tc.namesakes, time.Hour); got != tc.want {
			t.Errorf("%s: it follows %q, not %q", name, got, tc.want)
		}
	}
}

// The test fails if successor follows namesakes as early as a configured cluster.
func TestNamesakesMustWait(t *testing.T) {
	known := []string{"a", "b", "c"}
	clusters := map[string]string{"a": "new", "b": "new"}
	for absent, want := range map[time.Duration]string{namesakeLimit - time.Second: "", namesakeLimit: "new"} {
		if got := successor("own", clusters, nil, known, known[:2], absent); got != want {
			t.Errorf("after %v, it follows %q, not %q", absent, got, want)
		}
	}
}

func TestIsNamesake(t *testing.T) {
	for _, tc := range []struct {
		name, former, address string
		want                  bool
	}{
		{"consul-2", "consul-2", "10.0.0.2:8300", true},
		{"consul-2", "consul-2", "consul-2:8300", true},
		{"consul-2", "consul-3", "10.0.0.2:8300", false},
		{"", "", "10.0.0.2:8300", false},
		{"10.0.0.2", "10.0.0.2", "10.0.0.2:8300", false},
		{"ip-10-0-0-2.ec2.internal", "ip-10-0-0-2.ec2.internal", "10.0.0.2:8300", false},
		{"node-FD00--2", "node-FD00--2", "[fd00::2]:8300", false},
	} {
		if got := isNamesake(tc.name, tc.former, tc.address); got != tc.want {
			t.Errorf("%q after %q at %s: got %t", tc.name, tc.former, tc.address, got)
		}
	}
}
