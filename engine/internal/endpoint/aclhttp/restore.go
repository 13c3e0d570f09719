// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package aclhttp

import (
	"net/http"
	"slices"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// restores reports whether a request may create a policy, a role or a binding rule under the ID in its path.
func restores(r *http.Request) bool {
	return r.Method == http.MethodPut && r.URL.Query().Has("restore")
}

var errRestoredID = request.BadRequest("Invalid ID: not a UUID")

func isID(text string) bool {
	id, err := uuid.Parse(text)
	return err == nil && id.String() == text
}

// asUpdate returns the operations that write a policy or a role. revives means that it returns under the ID of a deleted one.
//
// The state machine assumes that no token links to a new object, so only an update wakes the queries whose results depend on
// permissions. A revived object is therefore written twice, first with a space after its JSON, so that the rows differ.
func asUpdate(op kv.TxnOp, revives bool) []kv.TxnOp {
	if !revives {
		return []kv.TxnOp{op}
	}
	first, again := op, op
	first.Value = append(slices.Clone(op.Value), ' ')
	again.Verb, again.Index = kv.VerbSetACL, 0
	return []kv.TxnOp{first, again}
}

// policyOrDeleted is acl.PolicyLink for a role that is restored before its policies are.
func policyOrDeleted(c kv.Catalog, id, name string) (api.ACLLink, bool) {
	if link, exists := acl.PolicyLink(c, id, name); exists {
		return link, true
	}
	return api.ACLLink{ID: id, Name: name}, isID(id)
}
