// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// ExpandedToken is the response to /v1/acl/token/self?expanded. It has all that a client node needs to decide as a server does.
type ExpandedToken struct {
	api.ACLToken
	ExpandedPolicies                                           []api.ACLPolicy
	AgentACLDefaultPolicy, AgentACLDownPolicy, ResolvedByAgent string
	// ExactRules is Mode.Exact. Consul and earlier versions do not send it.
	ExactRules bool `json:",omitempty"`
}

// Expand returns a token with its policies in a datacenter, as resolved by a node.
func Expand(c kv.Catalog, t *api.ACLToken, datacenter, node string, allows bool) ExpandedToken {
	e := ExpandedToken{
		ACLToken: *t, ExpandedPolicies: PoliciesOf(c, t, datacenter), ExactRules: modeOf(c.Settings(), allows).Exact,
		AgentACLDefaultPolicy: "deny", AgentACLDownPolicy: "deny", ResolvedByAgent: node,
	}
	if allows {
		e.AgentACLDefaultPolicy = "allow"
	}
	return e
}

// Identity returns the token's identity. It has no Mode.KeyList, because only servers list keys.
func (e *ExpandedToken) Identity() *Identity {
	mode := Mode{Allows: e.AgentACLDefaultPolicy == "allow", Exact: e.ExactRules}
	return identityOf(&e.ACLToken, e.ExpandedPolicies, mode, new(Authority).mergeLocked)
}
