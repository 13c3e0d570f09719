// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
)

func TestLoss(t *testing.T) {
	servers := func(o *model.Observed) {
		for _, node := range []string{"a", "b"} {
			remove(o, "instance", []string{node})
			remove(o, "disk", []string{node, "data-1"})
			remove(o, "disk", []string{node, "side"})
		}
	}
	for name, tc := range map[string]struct {
		local  []string
		damage func(*model.Observed)
		want   *platform.Loss
	}{
		"healthy":               {damage: func(*model.Observed) {}},
		"one data disk is left": {damage: func(o *model.Observed) { o.Instances, o.Disks = nil, o.Disks[:1] }},
		"a local SSD is left":   {local: []string{"b"}, damage: func(o *model.Observed) { o.Disks = nil }},
		"a zone is out":         {damage: func(o *model.Observed) { servers(o); hide(o, []string{"us-east4-a"}) }},
		"everything":            {damage: func(o *model.Observed) { o.Instances, o.Disks = nil, nil }, want: &platform.Loss{}},
		"all servers":           {damage: servers, want: &platform.Loss{Clients: []string{"c"}}},
		"a side disk is left":   {damage: func(o *model.Observed) { o.Instances, o.Disks = nil, o.Disks[1:2] }, want: &platform.Loss{Remains: []string{"disk orders-a-side"}}},
	} {
		cfg, c := modeltest.Config().WithDefaults(), modeltest.Cluster()
		c.Nodes[2].Client = true
		setLocal(&cfg, tc.local)
		have := modeltest.Applied(cfg, c)
		tc.damage(&have)
		got, _ := have.Loss("orders", modeltest.ClusterID)
		if d := cmp.Diff(tc.want, got); d != "" {
			t.Errorf("%s (-want +got): %s", name, d)
		}
	}
}
