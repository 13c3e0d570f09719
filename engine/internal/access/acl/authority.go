// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package acl evaluates Consul's ACL rules.
//
// A token is looked up by the SHA-256 of its secret; the secret itself is stored only on request (see secret.go). A token
// has policies, directly or through roles. Parse reads their rules, Merge combines them into a Set, and an Identity performs
// permission checks against it. An Authority caches an identity until its token, roles or policies change. Package
// authz extracts tokens from requests and defines the permissions that each route requires.
package acl

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// Prefixes of ACL object names. The object's ID follows the prefix.
const (
	TokenPrefix  = "token/"
	PolicyPrefix = "policy/"
	RolePrefix   = "role/"
	MethodPrefix = "method/"
	RulePrefix   = "rule/"
)

// HashSecret returns the hash under which a token's secret is stored and looked up. It ignores case, because some
// clients write UUIDs in upper case.
func HashSecret(secret string) string {
	sum := sha256.Sum256([]byte(strings.ToLower(secret)))
	return hex.EncodeToString(sum[:])
}

// Authority resolves tokens to identities from a partition's ACL objects. It is safe for concurrent use.
type Authority struct {
	// Datacenter is the local datacenter. Policies that are scoped to other datacenters do not apply.
	Datacenter string
	// KeyList enables Mode.KeyList regardless of the cluster's settings.
	KeyList bool

	merged mergedSets
	mu     struct {
		sync.Mutex
		known map[string]*cachedIdentity // by the hash of the secret
	}
}

// Resolve resolves a secret in the given state. An empty secret selects the anonymous token. allows is the default policy.
// It returns ErrUnknown if the token does not exist or has expired.
//
// If two calls return the same pointer, the permissions of the token are the same in both states.
func (a *Authority) Resolve(c kv.Catalog, secret string, allows bool) (*Identity, error) {
	return a.ResolveHash(c, AliasOf(secret), allows)
}

// AliasOf is the hash of a request's secret, or the empty string for the anonymous token.
func AliasOf(secret string) string {
	if secret == "" || secret == AnonymousSecret {
		return ""
	}
	return HashSecret(secret)
}

// ResolveHash is like Resolve, but takes the hash of the secret.
func (a *Authority) ResolveHash(c kv.Catalog, alias string, allows bool) (*Identity, error) {
	mode := modeOf(c.Settings(), allows)
	mode.KeyList = mode.KeyList || a.KeyList
	a.mu.Lock()
	id := a.cachedLocked(c, alias, mode)
	a.mu.Unlock()
	if id == nil {
		read := &recorder{state: c}
		token, ok := TokenOf(read, alias)
		if !ok {
			if _, bootstrapped := BootstrapResetIndex(c); !bootstrapped {
				return nil, errNotBootstrapped
			}
			return nil, ErrUnknown
		}
		id = a.merged.identity(&token, policiesOf(read, &token, a.Datacenter), mode) // without the lock, so that other tokens do not wait
		id = a.remember(read, alias, id, mode)
	}
	if id.Expired(time.Now()) {
		return nil, ErrUnknown
	}
	return id, nil
}

// Expired reports whether the identity's token has expired.
func (i *Identity) Expired(now time.Time) bool { return !i.Expires.IsZero() && !now.Before(i.Expires) }

// TokenOf looks up a token by the hash of its secret. An empty hash selects the anonymous token, which always exists.
// The result is as that of TokenIn.
func TokenOf(c Objects, alias string) (api.ACLToken, bool) {
	if alias == "" {
		if o, ok := c.Object(kv.ACL, TokenPrefix+AnonymousID); ok {
			return TokenIn(&o), true
		}
		return api.ACLToken{AccessorID: AnonymousID, Description: "Anonymous Token"}, true
	}
	o, ok := c.Aliased(kv.ACL, alias)
	if !ok || !strings.HasPrefix(o.Name, TokenPrefix) {
		return api.ACLToken{}, false
	}
	return TokenIn(&o), true
}

// TokenIn returns the token that an object stores. All readers share what its slices and pointers refer to, and must not modify that.
func TokenIn(o *kv.Object) api.ACLToken {
	t := *kv.Decoded[api.ACLToken](o)
	t.CreateIndex, t.ModifyIndex = o.CreateIndex, o.ModifyIndex
	return t
}

// Decode unmarshals an object. It ignores unknown fields, which a newer version may have written.
func Decode[T any](o *kv.Object) T {
	var v T
	_ = json.Unmarshal(o.JSON, &v) // fields that fail to decode stay zero
	return v
}

// policiesOf returns the policies that apply to a token in a datacenter: its own, those of its roles, and those that its
// identities and templated policies stand for. Links to deleted policies and roles are skipped.
func policiesOf(c Objects, t *api.ACLToken, datacenter string) []heldPolicy {
	return distinct(slices.DeleteFunc(granted(c, t), func(p heldPolicy) bool {
		return len(p.Datacenters) > 0 && !slices.ContainsFunc(p.Datacenters, func(d string) bool { return strings.EqualFold(d, datacenter) })
	}))
}

// granted returns the policies of a token in all datacenters. It may contain duplicates.
func granted(c Objects, t *api.ACLToken) (all []heldPolicy) {
	own := api.ACLRole{Policies: t.Policies, ServiceIdentities: t.ServiceIdentities, NodeIdentities: t.NodeIdentities, TemplatedPolicies: t.TemplatedPolicies}
	for _, r := range append([]api.ACLRole{own}, rolesOf(c, t)...) {
		for _, l := range r.Policies {
			if p, ok := policyWith(c, l.ID); ok {
				all = append(all, p)
			}
		}
		for _, s := range r.ServiceIdentities {
			all = append(all, unstored(servicePolicy(s)))
		}
		for _, n := range r.NodeIdentities {
			all = append(all, unstored(nodePolicy(n)))
		}
		for i := range r.TemplatedPolicies {
			if p, err := aclrules.Render(&r.TemplatedPolicies[i]); err == nil { // a template of a later version grants nothing
				all = append(all, unstored(p))
			}
		}
	}
	return all
}

// rolesOf returns the roles of a token that still exist.
func rolesOf(c Objects, t *api.ACLToken) (all []api.ACLRole) {
	for _, l := range t.Roles {
		if role, ok := Role(c, l.ID); ok {
			all = append(all, role)
		}
	}
	return all
}

// distinct removes all but the first policy with each ID.
func distinct(policies []heldPolicy) []heldPolicy {
	seen := map[string]bool{}
	return slices.DeleteFunc(policies, func(p heldPolicy) bool {
		repeated := seen[p.ID]
		seen[p.ID] = true
		return repeated
	})
}

// Role looks up a role by ID. The result is as that of RoleIn.
func Role(c Objects, id string) (api.ACLRole, bool) {
	o, ok := c.Object(kv.ACL, RolePrefix+id)
	if !ok {
		return api.ACLRole{}, false
	}
	return RoleIn(&o), true
}

// RoleIn is TokenIn for a role.
func RoleIn(o *kv.Object) api.ACLRole {
	r := *kv.Decoded[api.ACLRole](o)
	r.CreateIndex, r.ModifyIndex = o.CreateIndex, o.ModifyIndex
	return r
}

// servicePolicy returns the policy of a service identity, which may register the service and discover others.
func servicePolicy(s api.ACLServiceIdentity) api.ACLPolicy {
	name := s.ServiceName
	rules, _ := json.Marshal(map[string]any{ // maps of strings always marshal
		"service": map[string]any{name: policy("write"), name + "-sidecar-proxy": policy("write")}, "service_prefix": map[string]any{"": policy("read")}, "node_prefix": map[string]any{"": policy("read")}})
	return api.ACLPolicy{ID: "service " + name, Name: "service identity of " + name, Rules: string(rules), Datacenters: s.Datacenters, Hash: aclrules.Hash(name)}
}

// nodePolicy returns the policy of a node identity, which may register the node and discover services.
func nodePolicy(n api.ACLNodeIdentity) api.ACLPolicy {
	name := n.NodeName
	rules, _ := json.Marshal(map[string]any{"node": map[string]any{name: policy("write")}, "service_prefix": map[string]any{"": policy("read")}}) // maps of strings always marshal
	p := api.ACLPolicy{ID: "node " + name, Name: "node identity of " + name, Rules: string(rules), Hash: aclrules.Hash(name)}
	if n.Datacenter != "" {
		p.Datacenters = []string{n.Datacenter}
	}
	return p
}

func policy(access string) map[string]string { return map[string]string{"policy": access} }
