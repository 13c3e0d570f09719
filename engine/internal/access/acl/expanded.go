// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// ExpandedToken is the response to a read of a token with ?expanded. That of /v1/acl/token/self has all that a client node
// needs to decide as a server does.
type ExpandedToken struct {
	api.ACLExpandedToken
	// ExactRules is always true. Without it, a client node of the previous release evaluates the rules more leniently.
	ExactRules bool `json:",omitempty"`
	// OmittedRules has the digests of the rules that ExpandBriefly has omitted, by the ID of their policy.
	OmittedRules map[string]string `json:",omitempty"`
}

// BriefParameter, next to ?expanded, is how a client node requests the result of ExpandBriefly. A server of 0.6.0 ignores it.
const BriefParameter = "brief"

// briefBytes is how much text of rules a brief response may contain. That much costs less than a second request, and suffices
// for the policies that identities and templates stand for, which few tokens share.
const briefBytes = 1 << 10

// ExpandAll is like Expand, but includes the policies that apply only in other datacenters.
func ExpandAll(c kv.Catalog, t *api.ACLToken, node string, allows bool) ExpandedToken {
	return expand(c, t, distinct(granted(c, t)), node, allows)
}

// Expand returns a token with its roles, and its policies in a datacenter, as resolved by a node.
func Expand(c kv.Catalog, t *api.ACLToken, datacenter, node string, allows bool) ExpandedToken {
	return expand(c, t, policiesOf(c, t, datacenter), node, allows)
}

// ExpandBriefly is like Expand, but has only what a Library needs. Its size does not depend on the length of the policies.
func ExpandBriefly(c kv.Catalog, t *api.ACLToken, datacenter, node string, allows bool) ExpandedToken {
	e := unexpanded(t, node, allows)
	e.OmittedRules = map[string]string{}
	left := briefBytes
	for _, p := range policiesOf(c, t, datacenter) {
		brief := api.ACLPolicy{ID: p.ID}
		if len(p.Rules) <= left {
			brief.Rules = p.Rules
			left -= len(p.Rules)
		} else {
			e.OmittedRules[p.ID] = p.digest()
		}
		e.ExpandedPolicies = append(e.ExpandedPolicies, brief)
	}
	return e
}

func expand(c kv.Catalog, t *api.ACLToken, policies []heldPolicy, node string, allows bool) ExpandedToken {
	e := unexpanded(t, node, allows)
	e.ExpandedRoles = rolesOf(c, t)
	if policies != nil {
		e.ExpandedPolicies = make([]api.ACLPolicy, len(policies))
	}
	for i, p := range policies {
		e.ExpandedPolicies[i] = p.definition()
	}
	return e
}

func unexpanded(t *api.ACLToken, node string, allows bool) ExpandedToken {
	e := ExpandedToken{ExactRules: true, ACLExpandedToken: api.ACLExpandedToken{
		ACLToken: *t, AgentACLDefaultPolicy: "deny", AgentACLDownPolicy: "deny", ResolvedByAgent: node,
	}}
	if allows {
		e.AgentACLDefaultPolicy = "allow"
	}
	return e
}

// A Library is how a client node resolves expanded tokens. It keeps the last version of each policy that it has received, and
// uses that only for a token that has the same rules or their digest. The zero value is ready for concurrent use.
type Library struct {
	merged mergedSets
	mu     struct {
		sync.Mutex
		byID rulesCache[*policyVersion]
	}
}

// Identity returns the identity of a token, or false if the token omits rules that the library lacks. The identity has no
// Mode.KeyList, because only servers list keys.
func (l *Library) Identity(e *ExpandedToken) (*Identity, bool) {
	policies := make([]heldPolicy, len(e.ExpandedPolicies))
	for i := range e.ExpandedPolicies {
		p := &e.ExpandedPolicies[i]
		digest, omitted := e.OmittedRules[p.ID]
		version := l.kept(p.ID)
		switch {
		case omitted && (version == nil || version.digest() != digest):
			return nil, false
		case !omitted && (version == nil || version.Rules != p.Rules):
			version = l.keep(p)
		}
		policies[i] = heldPolicy{policyVersion: version}
	}
	return l.merged.identity(&e.ACLToken, policies, Mode{Allows: e.AgentACLDefaultPolicy == "allow"}), true
}

func (l *Library) kept(id string) *policyVersion {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.byID.get(id)
}

func (l *Library) keep(p *api.ACLPolicy) *policyVersion {
	version := &policyVersion{ACLPolicy: api.ACLPolicy{ID: p.ID, Rules: p.Rules}}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.byID.put(p.ID, version, len(p.Rules))
	return version
}
