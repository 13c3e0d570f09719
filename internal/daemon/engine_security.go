// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

func restrictionsOf(c *config.Config) httpapi.Restrictions {
	a := &c.Access
	return httpapi.Restrictions{
		BlockedPaths: a.BlockedPaths, WritesFrom: a.WritesFrom, FilterMaxCost: c.Limits.FilterMaxCost, EnableDebug: a.EnableDebug,
		ACL: httpapi.ACLConfig{
			Enabled: a.ACLs, Deny: a.Deny, DenyWhenDown: a.DenyWhenDown,
			InitialManagementToken: a.Tokens.InitialManagement, DefaultToken: a.Tokens.Default, DNSToken: a.Tokens.DNS, RecoveryToken: a.Tokens.AgentRecovery,
			AgentToken: a.Tokens.Agent, RegistrationToken: a.Tokens.Registration, PersistTokens: a.PersistTokens, EnableKeyListPolicy: a.KeyListPolicy,
		},
	}
}

// unenforcedKeys describes the security keys that an engine on loopback starts without, and the misspelled ones that an
// upgraded engine starts with.
func unenforcedKeys(c *config.Config) (all []api.Problem) {
	for _, u := range c.Unenforced {
		all = append(all, api.Problem{Kind: string(health.Unenforced), What: "the security setting " + u.Key + " is not enforced", Why: u.Why, Next: u.Next})
	}
	for _, u := range c.Misspelled {
		all = append(all, api.Problem{
			Kind: string(health.Unenforced), What: "the setting " + u.Key + " is not enforced", Why: u.Why, Next: u.Next + ", and restart the engine",
		})
	}
	return all
}
