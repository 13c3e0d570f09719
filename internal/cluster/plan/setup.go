// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Setup returns the operations that complete a cluster which accepts no clients yet.
func Setup(want spec.Cluster) Operations {
	if want.RestoreFrom == "" {
		return Operations{Opens(want)}
	}
	return Operations{Restores(want), Opens(want)}
}

// Opens returns the operation after which a new cluster accepts clients.
func Opens(want spec.Cluster) Operation {
	text := "open the cluster to clients"
	if want.RestoreFrom == "" {
		text += ", without restoring a snapshot"
	}
	return Operation{Kind: KindOpen, Text: text}
}

// OpenBootstrap is the warning for a cluster with ACLs and without a management token.
func OpenBootstrap() problem.Error {
	return problem.Error{Field: "settings", What: "ACL bootstrap is open",
		Why: "ACLs are enabled and no management token exists, so any client that reaches the API can create one",
		Next: `Add a holdfast_acl_token with policies = ["global-management"], or run holdfast acl bootstrap. With the default policy "deny", ` +
			`you can instead set acl.restrict_bootstrap to "true", which requires a server's owner token for the bootstrap.`}
}
