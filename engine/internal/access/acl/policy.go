// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// A policyVersion is one version of a policy. It hashes and parses its rules once, when they are first needed, and is safe for
// concurrent use. On a server, the policy's row keeps it (kv.Decoded). On a client node, a Library does.
type policyVersion struct {
	api.ACLPolicy

	hashing, parsing sync.Once
	sum              string
	parsed           []aclrules.Rule
}

// digest identifies the text of the rules. Servers send it to client nodes, which compute it too.
func (v *policyVersion) digest() string {
	v.hashing.Do(func() {
		sum := sha256.Sum256([]byte(v.Rules))
		v.sum = hex.EncodeToString(sum[:])
	})
	return v.sum
}

// rules returns the parsed rules. A policy that fails to parse, which only a newer version can have written, denies access to
// every resource.
func (v *policyVersion) rules() []aclrules.Rule {
	v.parsing.Do(func() {
		var err error
		v.parsed, err = Parse(v.Rules)
		if err != nil {
			v.parsed = denyAll()
		}
	})
	return v.parsed
}

func denyAll() []aclrules.Rule {
	var all []aclrules.Rule
	for r := range aclrules.Resources {
		all = append(all, aclrules.Rule{Resource: r, Prefix: r.Named(), Access: aclrules.Deny})
	}
	return all
}

// KeepParsed gives a stored policy the rules that its writer has parsed from a text, unless the policy has another text by now.
func KeepParsed(o *kv.Object, text string, rules []aclrules.Rule) {
	if v := kv.Decoded[policyVersion](o); v.Rules == text {
		v.parsing.Do(func() { v.parsed = rules })
	}
}

// A heldPolicy is a policy in one state.
type heldPolicy struct {
	*policyVersion
	create, modify uint64 // of its row, if it has one
}

// unstored returns a policy that has no row.
func unstored(p api.ACLPolicy) heldPolicy {
	return heldPolicy{policyVersion: &policyVersion{ACLPolicy: p}}
}

func stored(o *kv.Object) heldPolicy {
	return heldPolicy{policyVersion: kv.Decoded[policyVersion](o), create: o.CreateIndex, modify: o.ModifyIndex}
}

func (h heldPolicy) definition() api.ACLPolicy {
	p := h.ACLPolicy
	p.CreateIndex, p.ModifyIndex = h.create, h.modify
	return p
}

func policyWith(c Objects, id string) (heldPolicy, bool) {
	for i := range builtin {
		if builtin[i].ID == id {
			return unstored(builtin[i]), true
		}
	}
	o, ok := c.Object(kv.ACL, PolicyPrefix+id)
	if !ok {
		return heldPolicy{}, false
	}
	return stored(&o), true
}

// Policy looks up a policy by ID. The builtin policies always exist. The caller must not modify the slices of the result.
func Policy(c Objects, id string) (api.ACLPolicy, bool) {
	h, ok := policyWith(c, id)
	if !ok {
		return api.ACLPolicy{}, false
	}
	return h.definition(), true
}

// PolicyIn returns the policy that an object stores, as Policy does.
func PolicyIn(o *kv.Object) api.ACLPolicy { return stored(o).definition() }

// mergedSets lets the tokens that have the same policies share a Set. Another version of a policy replaces the Set. The zero
// value is ready for concurrent use.
type mergedSets struct {
	mu struct {
		sync.Mutex
		byIDs rulesCache[mergedSet]
	}
}

type mergedSet struct {
	digests string
	set     func() *Set // merges at its first call
}

// of returns the merged rules of policies. Only callers with the same policies wait for the parsing.
func (m *mergedSets) of(policies []heldPolicy) *Set {
	var ids, digests strings.Builder
	textBytes := 0
	for _, p := range policies {
		ids.WriteString(p.ID)
		ids.WriteByte(0)
		digests.WriteString(p.digest())
		textBytes += len(p.Rules)
	}
	m.mu.Lock()
	known := m.mu.byIDs.get(ids.String())
	if known.set == nil || known.digests != digests.String() {
		known = mergedSet{digests: digests.String(), set: sync.OnceValue(func() *Set { return mergePolicies(policies) })}
		m.mu.byIDs.put(ids.String(), known, textBytes)
	}
	m.mu.Unlock()
	return known.set()
}

func mergePolicies(policies []heldPolicy) *Set {
	all := make([][]aclrules.Rule, len(policies))
	for i, p := range policies {
		all[i] = p.rules()
	}
	return Merge(all...)
}

// identity returns the identity of a token with its policies.
func (m *mergedSets) identity(t *api.ACLToken, policies []heldPolicy, mode Mode) *Identity {
	id := Manager(t.AccessorID)
	manages := slices.ContainsFunc(policies, func(p heldPolicy) bool { return p.ID == ManagementID })
	if !manages || len(policies) > 1 {
		id = NewIdentity(t.AccessorID, m.of(policies).in(mode), mode.Allows)
	}
	id.Description = t.Description
	if t.ExpirationTime != nil {
		id.Created, id.Expires = t.CreateTime, *t.ExpirationTime
	}
	return id
}
