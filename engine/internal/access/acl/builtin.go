// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

var builtin = []api.ACLPolicy{
	uniformPolicy(ManagementID, ManagementName, "Grants all permissions, including those added in later versions", Write),
	uniformPolicy(ReadOnlyID, ReadOnlyName, "Grants read access to all resources", Read),
}

// Builtin returns the policies that every cluster has.
func Builtin() []api.ACLPolicy { return slices.Clone(builtin) }

// Management is the policy that allows everything.
func Management() api.ACLPolicy { return builtin[0] }

func uniformPolicy(id, name, description string, access Access) api.ACLPolicy {
	var b strings.Builder
	for r := range resources {
		if r.Named() {
			fmt.Fprintf(&b, "%v_prefix \"\" {\n\tpolicy = %q\n}\n", r, access)
		} else {
			fmt.Fprintf(&b, "%v = %q\n", r, access)
		}
	}
	// Clients decode the hash as base64. Hexadecimal digits are valid base64 if their number is a multiple of four.
	return api.ACLPolicy{ID: id, Name: name, Description: description, Rules: b.String(), Hash: HashSecret(b.String())[:32]}
}
