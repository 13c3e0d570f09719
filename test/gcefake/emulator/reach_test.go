// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package emulator_test

import (
	"net/netip"
	"slices"
	"testing"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

func TestAdmits(t *testing.T) {
	from := emulator.Endpoint{Address: netip.MustParseAddr("10.0.0.2"), Tags: []string{"web"}, Account: "web@p"}
	to := emulator.Endpoint{Address: netip.MustParseAddr("10.0.0.3"), Tags: []string{"db"}, Account: "db@p"}
	const (
		allow = `"allowed": [{"IPProtocol": "tcp", "ports": ["22", "80-90"]}], `
		deny  = `"denied": [{"IPProtocol": "all"}], `
		web   = `"sourceTags": ["web"]`
	)
	for _, tc := range []struct {
		admits bool
		rules  []string
	}{
		{false, nil},
		{true, []string{allow + web}},
		{true, []string{allow + web + `, "targetTags": ["db"]`}},
		{false, []string{allow + web + `, "targetTags": ["web"]`}},
		{false, []string{allow + web + `, "disabled": true`}},
		{false, []string{allow + web + `, "network": "other"`}},
		{true, []string{allow + `"sourceRanges": ["10.0.0.0/30"], "sourceTags": ["other"]`}},
		{false, []string{allow + `"sourceRanges": ["10.0.0.0/31"]`}},
		{true, []string{allow + `"sourceServiceAccounts": ["web@p"], "targetServiceAccounts": ["db@p"]`}},
		{false, []string{allow + `"sourceServiceAccounts": ["db@p"], "targetServiceAccounts": ["db@p"]`}},
		{false, []string{`"allowed": [{"IPProtocol": "udp"}, {"IPProtocol": "tcp", "ports": ["89", "91"]}], ` + web}},
		{false, []string{allow + web, deny + web}},
		{true, []string{allow + web, deny + web + `, "priority": 1`}},
	} {
		var n emulator.Network
		for _, text := range tc.rules {
			f := &computepb.Firewall{}
			if err := protojson.Unmarshal([]byte("{"+text+"}"), f); err != nil {
				t.Fatal(err)
			}
			n.Rules = append(n.Rules, f)
		}
		if got := emulator.Admits(n.Rules, from, to, "tcp", 90); got != tc.admits {
			t.Errorf("%s: admits is %t", tc.rules, got)
		}
		closed := n.Closed(from, to, "tcp")
		for port := range 100 {
			listed := slices.ContainsFunc(closed, func(r emulator.PortRange) bool { return r.First <= port && port <= r.Last })
			if listed == emulator.Admits(n.Rules, from, to, "tcp", port) {
				t.Errorf("%s: the closed ports %v disagree about %d", tc.rules, closed, port)
			}
		}
	}
}
