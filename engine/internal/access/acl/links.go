// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Policy names, role names and the hashes of secrets are all stored as aliases. Prefixes keep them from colliding.
const (
	policyAliasPrefix = "policy "
	roleAliasPrefix   = "role "
)

// PolicyAlias returns the kv.Object.Alias of a policy.
func PolicyAlias(name string) string { return policyAliasPrefix + name }

// RoleAlias returns the kv.Object.Alias of a role.
func RoleAlias(name string) string { return roleAliasPrefix + name }

// PolicyLink looks up a policy by ID, or by name if id is empty. It does not decode the policy.
func PolicyLink(c kv.Catalog, id, name string) (api.ACLLink, bool) {
	for i := range builtin {
		if p := &builtin[i]; p.ID == id || (id == "" && p.Name == name) {
			return api.ACLLink{ID: p.ID, Name: p.Name}, true
		}
	}
	return link(c, PolicyPrefix, policyAliasPrefix, id, name)
}

// RoleLink is PolicyLink for a role.
func RoleLink(c kv.Catalog, id, name string) (api.ACLLink, bool) {
	return link(c, RolePrefix, roleAliasPrefix, id, name)
}

func link(c kv.Catalog, namePrefix, aliasPrefix, id, name string) (api.ACLLink, bool) {
	var o kv.Object
	var ok bool
	if id == "" {
		o, ok = c.Aliased(kv.ACL, aliasPrefix+name)
	} else {
		o, ok = c.Object(kv.ACL, namePrefix+id)
	}
	return api.ACLLink{ID: strings.TrimPrefix(o.Name, namePrefix), Name: strings.TrimPrefix(o.Alias, aliasPrefix)}, ok
}
