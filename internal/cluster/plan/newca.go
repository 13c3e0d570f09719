// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import "github.com/holdfastdb/terraform-provider-holdfast/internal/problem"

// NewCA warns that an existing cluster gets a new CA because the old one is lost, for the given reason.
func NewCA(why string) problem.Error {
	return problem.Error{Field: "tls", What: "Clients need new certificates", Why: why + ". The cluster gets a new CA, and rejects the certificates of the old one",
		Next: "After the apply, run holdfast cert create-client on a node for each client, and give the client its certificate and the new ca.crt."}
}
