// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

func TestRebootOperations(t *testing.T) {
	configured := func(trigger platform.Trigger) spec.Cluster {
		d := clustertest.OnMachines()
		clustertest.SetNode(&d, "a", func(n *spec.Node) { n.Reboot.Cluster = trigger })
		return d
	}
	for name, tc := range map[string]struct {
		old, want, served platform.Trigger
		readOnly, reboots bool
	}{
		"first value":               {want: "1", reboots: true},
		"new value":                 {old: "1", want: "2", served: "1", reboots: true},
		"removed":                   {old: "1", served: "1"},
		"imported":                  {want: "1", served: "1"},
		"interrupted after it":      {old: "1", want: "2", served: "2"},
		"skipped by the last apply": {old: "2", want: "2", served: "1", reboots: true},
		"read-only, unchanged":      {old: "1", want: "1", readOnly: true},
		"read-only, new value":      {old: "1", want: "2", readOnly: true, reboots: true},
	} {
		m := platform.Machine{Rebooted: platform.Triggers{Cluster: tc.served}, RebootedUnknown: tc.readOnly}
		b := Baseline{Machines: map[string]platform.Machine{"a": m}}
		ops := b.rebootOperations(configured(tc.old), configured(tc.want), "a")
		if ops.Allows(reboots("a")) != tc.reboots {
			t.Errorf("%s: the plan is %q", name, ops.Lines())
		}
	}
}
