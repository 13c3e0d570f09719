// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
)

func TestHoldReboots(t *testing.T) {
	stops := []platform.Stop{{Node: "a"}, {Node: "b", Reboots: true}, {Node: "c", Reboots: true}}
	for _, tc := range []struct {
		cloud    *machines.Cluster
		released bool
		want     string
	}{
		{want: "a"},
		{cloud: &machines.Cluster{}, want: "ac"},
		{released: true, want: "abc"},
	} {
		w := &Apply{members: membership{silent: []string{"c"}}, reboots: reboots{released: tc.released}}
		w.Want.Cloud = tc.cloud
		got := ""
		for _, s := range w.holdReboots(stops) {
			got += s.Node
		}
		if got != tc.want || w.reboots.held == tc.released {
			t.Errorf("%+v: got %q and %+v", tc, got, w.reboots)
		}
	}
}
