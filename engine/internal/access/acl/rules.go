// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// Parse reads the rules of a policy.
func Parse(text string) ([]aclrules.Rule, error) { return aclrules.Parse(text) }

// LogWarnings logs the first of the aclrules.Warnings of the policy with a name.
func LogWarnings(log hclog.Logger, name string, warnings []string) {
	if len(warnings) > 0 {
		log.Warn("an ACL policy has rules that may not work as intended", "policy", name, "rules", len(warnings), "first", warnings[0])
	}
}

// LogAllWarnings is LogWarnings for every stored policy, because a restore or a migration may have written it.
func LogAllWarnings(log hclog.Logger, c kv.Catalog) {
	for _, o := range c.Objects(kv.ACL, PolicyPrefix) {
		p := Decode[api.ACLPolicy](&o)
		LogWarnings(log, p.Name, aclrules.Warnings(p.Rules))
	}
}
