// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func TestOnlyAnUpgradeRestrictsTheBootstrap(t *testing.T) {
	upgrade, deny := Operations{{Kind: KindUpgrade, Node: "a"}}, map[string]string{settings.ACLDefault: "deny"}
	for name, tc := range map[string]struct {
		release  build.Release
		ops      Operations
		settings map[string]string
		want     bool
	}{
		"an upgrade":     {build.Current, upgrade, deny, true},
		"another change": {build.Current, Operations{StartsEngine("a")}, deny, false},
		"pinned":         {build.Previous, upgrade, deny, false},
		"allow":          {build.Current, upgrade, nil, false},
		"stated":         {build.Current, upgrade, map[string]string{settings.ACLDefault: "deny", settings.RestrictBootstrap: "false"}, false},
	} {
		installs := Baseline{BinaryVersion: tc.release.String()}.installsThisRelease(tc.ops)
		if got := installs && tc.ops.WithRestrictedBootstrap(spec.Cluster{Settings: tc.settings}).RestrictsBootstrap(); got != tc.want {
			t.Errorf("%s: the plan has the step: %t", name, got)
		}
	}
}
