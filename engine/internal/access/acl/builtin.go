// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

var builtin = []api.ACLPolicy{
	uniformPolicy(ManagementID, ManagementName, "Grants all permissions, including those added in later versions", aclrules.Write),
	uniformPolicy(ReadOnlyID, ReadOnlyName, "Grants read access to all resources", aclrules.Read),
}

// Builtin returns the policies that every cluster has.
func Builtin() []api.ACLPolicy { return slices.Clone(builtin) }

// Management is the policy that allows everything.
func Management() api.ACLPolicy { return builtin[0] }

func uniformPolicy(id, name, description string, access aclrules.Access) api.ACLPolicy {
	var b strings.Builder
	for r := range aclrules.Resources {
		if r.Named() {
			fmt.Fprintf(&b, "%v_prefix \"\" {\n\tpolicy = %q\n}\n", r, access)
		} else {
			fmt.Fprintf(&b, "%v = %q\n", r, access)
		}
	}
	return api.ACLPolicy{ID: id, Name: name, Description: description, Rules: b.String(), Hash: aclrules.Hash(b.String())}
}

// BootstrapResetIndex reports whether ACL bootstrap is closed, and the index that an operator needs to reopen it. Bootstrap
// is closed if the bootstrap record exists. Any valid management token closes it too, because releases up to 0.1.1 wrote the
// record only during a bootstrap.
func BootstrapResetIndex(c kv.Catalog) (index uint64, closed bool) {
	if o, ok := c.Object(kv.ACL, kv.BootstrapName); ok {
		return o.ModifyIndex, true
	}
	holders := slices.Collect(c.MayRefer(TokenPrefix, kv.ToPolicy, ManagementID))
	for role := range c.MayRefer(RolePrefix, kv.ToPolicy, ManagementID) {
		holders = slices.AppendSeq(holders, c.MayRefer(TokenPrefix, kv.ToRole, strings.TrimPrefix(role.Name, RolePrefix)))
	}
	slices.SortFunc(holders, func(a, b kv.Object) int { return strings.Compare(a.Name, b.Name) }) // as in 0.6.0, the first one counts
	for i := range holders {
		t := TokenIn(&holders[i])
		if Manages(c, &t) && (t.ExpirationTime == nil || time.Now().Before(*t.ExpirationTime)) {
			return t.ModifyIndex, true
		}
	}
	return 0, false
}

// Manages reports whether a token has the management policy, directly or through a role.
func Manages(c kv.Catalog, t *api.ACLToken) bool {
	return HasManagement(t.Policies) || slices.ContainsFunc(t.Roles, func(l api.ACLLink) bool {
		role, _ := Role(c, l.ID)
		return HasManagement(role.Policies)
	})
}

// HasManagement reports whether the management policy is among the links.
func HasManagement(policies []api.ACLLink) bool {
	return slices.ContainsFunc(policies, func(l api.ACLLink) bool { return l.ID == ManagementID })
}
