// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A write that creates, changes or deletes a management token also writes the bootstrap record, so that ACL bootstrap stays
// closed when that token is deleted or expires. The record is an ordinary operation of the same command, which servers of
// all versions apply alike.

// closeBootstrap returns the operation that writes the bootstrap record, if that is missing and managed reports true.
func closeBootstrap(c kv.Catalog, managed func() bool) []kv.TxnOp {
	if _, closed := c.Object(kv.ACL, acl.BootstrapName); closed || !managed() {
		return nil
	}
	return []kv.TxnOp{kv.ACL.Set(&kv.Object{Name: acl.BootstrapName, JSON: []byte("{}")})}
}

// closeBootstrapForToken is closeBootstrap for the versions of a token before and after a write.
func closeBootstrapForToken(c kv.Catalog, versions ...*api.ACLToken) []kv.TxnOp {
	return closeBootstrap(c, func() bool {
		return slices.ContainsFunc(versions, func(t *api.ACLToken) bool { return acl.Manages(c, t) })
	})
}

// closeBootstrapForRole is closeBootstrap for a role with the policies that it has before or after a write.
func closeBootstrapForRole(c kv.Catalog, id string, policies []api.ACLLink) []kv.TxnOp {
	return closeBootstrap(c, func() bool {
		return acl.HasManagement(policies) && slices.ContainsFunc(c.Objects(kv.ACL, acl.TokenPrefix), func(o kv.Object) bool {
			return hasLink(acl.Decode[api.ACLToken](&o).Roles, id)
		})
	})
}
