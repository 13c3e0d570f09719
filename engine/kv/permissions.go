// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// A list omits what its reader may not see, so a change of permissions can change any list. From watchLevel on, it therefore
// raises the index of every list. The creation and the deletion of a token are frequent, and do not count: the token has no
// response before the one, or after the other.

// permissionIndexes are the partition's and the catalog's index of the last change of permissions, or 0.
type permissionIndexes struct{ keys, catalog uint64 }

// The names of the ACL objects that grant permissions.
const (
	tokenPrefix  = "token/"
	policyPrefix = "policy/"
	rolePrefix   = "role/"
	// anonymousToken is in use before it is stored.
	anonymousToken = tokenPrefix + "00000000-0000-0000-0000-000000000002"
)

// permissionSettings decide what a token sees.
var permissionSettings = []string{settings.ACL, settings.ACLDefault, settings.ExactRules, settings.KeyListPolicy, settings.SecretStorage}

func changesPermissions(old, next Settings) bool {
	return slices.ContainsFunc(permissionSettings, func(name string) bool { return old.Set[name] != next.Set[name] })
}

// isPolicyOrRole reports whether tokens can link to the ACL object with a name.
func isPolicyOrRole(name []byte) bool {
	return bytes.HasPrefix(name, []byte(policyPrefix)) || bytes.HasPrefix(name, []byte(rolePrefix))
}

// grantsPermissions reports whether the ACL object with a name exists, and is one on which permissions depend.
func (v *state) grantsPermissions(name []byte) bool {
	if v.tables[tableACL].get(name) == nil {
		return string(name) == anonymousToken
	}
	return isPolicyOrRole(name) || bytes.HasPrefix(name, []byte(tokenPrefix))
}

func (t *txn) markPermissionsChanged() {
	if t.level < watchLevel {
		return
	}
	t.advanceIndex()
	t.permissions = permissionIndexes{keys: t.index, catalog: t.catalogAt}
	t.changed = t.index
	t.tables[tableSessions].changed = t.index
	t.news().changed = t.catalogAt
	t.changes.permissions = true
}

// PermissionsIndex returns the index of the last change of permissions, which has raised that of every prefix, or 0.
func (k Keyspace) PermissionsIndex() uint64 { return k.v.permissions.keys }
