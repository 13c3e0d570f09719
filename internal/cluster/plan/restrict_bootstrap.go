// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// A new cluster restricts its ACL bootstrap when it opens. An older one may lack that setting, so an upgrade adds it. The plan
// does not observe ACL settings that the configuration omits, and leaves it to the apply to find out whether it is unset.

const restrictsBootstrap = "setting " + settings.RestrictBootstrap + ": true, if it is unset"

// WithRestrictedBootstrap adds that step if the configuration omits the setting, and has the policy under which it takes effect.
func (ops Operations) WithRestrictedBootstrap(want spec.Cluster) Operations {
	if _, stated := want.Settings[settings.RestrictBootstrap]; stated || want.Settings[settings.ACLDefault] != "deny" {
		return ops
	}
	return ops.With(Operation{Kind: KindSetting, Text: restrictsBootstrap})
}

// RestrictsBootstrap reports whether the plan has that step.
func (ops Operations) RestrictsBootstrap() bool {
	return slices.ContainsFunc(ops, func(o Operation) bool { return o.Text == restrictsBootstrap })
}

// installsThisRelease reports whether engines may get a new binary of this release through ops.
func (b Baseline) installsThisRelease(ops Operations) bool {
	return build.ReleaseOf(b.BinaryVersion) == build.Current && (slices.ContainsFunc(ops, b.changesBinary) || len(ops.Of(KindUpgradeData)) > 0)
}
