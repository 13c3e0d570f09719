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

// LogWarnings logs the first of a policy's rules that is unlikely to do what its author meant.
func LogWarnings(log hclog.Logger, p *api.ACLPolicy) {
	if warnings := aclrules.Warnings(p.Rules); len(warnings) > 0 {
		log.Warn("an ACL policy has rules that may not work as intended", "policy", p.Name, "rules", len(warnings), "first", warnings[0])
	}
}

// LogAllWarnings is LogWarnings for every stored policy, because a restore or a migration may have written it.
func LogAllWarnings(log hclog.Logger, c kv.Catalog) {
	for _, o := range c.Objects(kv.ACL, PolicyPrefix) {
		LogWarnings(log, new(Decode[api.ACLPolicy](&o)))
	}
}
