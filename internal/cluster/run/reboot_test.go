// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

func TestHoldReboots(t *testing.T) {
	stops := []platform.Stop{{Node: "a"}, {Node: "b", Reboots: true}, {Node: "c", Reboots: true}}
	for _, tc := range []struct {
		mayRevive bool
		responds  bool
		released  bool
		want      string
	}{
		{want: "a"},
		{mayRevive: true, want: "ac"},
		{mayRevive: true, responds: true, want: "a"},
		{released: true, want: "abc"},
	} {
		p := &clustertest.Platform{}
		if tc.responds {
			p.Agents = map[string]*clustertest.Agent{"c": {}}
		}
		p.Serve(t)
		w := &Apply{Platform: p, members: membership{silent: []string{"c"}}, reboots: reboots{released: tc.released}}
		stops[1].MayRevive = tc.mayRevive
		stops[2].MayRevive = tc.mayRevive
		got := ""
		for _, s := range w.holdReboots(t.Context(), stops) {
			got += s.Node
		}
		if got != tc.want || w.reboots.held == tc.released {
			t.Errorf("%+v: got %q and %+v", tc, got, w.reboots)
		}
	}
}
