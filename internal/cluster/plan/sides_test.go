// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func TestSlowSides(t *testing.T) {
	const data = " per second, the data disk at /d 3000 and 140 MB"
	for name, tc := range map[string]struct {
		hedge    string
		iops, mb float64
		want     string
	}{
		"about as fast":    {"0s", 2500, 120, ""},
		"fewer writes":     {"0s", 750, 140, "node b: the side disk sustains 750 writes and 140 MB" + data},
		"fewer bytes":      {"0ms", 3000, 20, "node b: the side disk sustains 3000 writes and 20 MB" + data},
		"only late writes": {"5ms", 750, 20, ""},
		"automatic hedge":  {"auto", 750, 20, ""},
	} {
		t.Run(name, func(t *testing.T) {
			want := spec.Cluster{Settings: map[string]string{settings.Hedge: tc.hedge}, Nodes: map[string]spec.Node{"a": {}, "b": {}}}
			rates := &agentapi.Rates{
				Data: []agentapi.DiskRate{{Path: "/d", IOPS: 3000, BandwidthBytes: 140e6}},
				Side: agentapi.DiskRate{IOPS: tc.iops, BandwidthBytes: tc.mb * 1e6},
			}
			got := ""
			for _, p := range SlowSideDisks(want, observe.Nodes{"b": {Status: agentapi.Status{Rates: rates}}}) {
				got += p.Why
			}
			if got != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}
