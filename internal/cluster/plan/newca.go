// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// NewCA warns that an existing cluster gets a new CA because the old one is lost, for the given reason.
func NewCA(why string) problem.Error {
	return problem.Error{Field: "tls", What: "Clients need new certificates", Why: why + ". The cluster gets a new CA, and rejects the certificates of the old one",
		Next: "After the apply, run holdfast cert create-client on a server for each client, and give the client its certificate and the new ca.crt."}
}

// ExposedCA advises a CA rotation after an apply has deleted the CA key from client nodes.
func ExposedCA(clients []string) problem.Error {
	return problem.Error{Field: "tls", What: "Rotate the CA: client nodes had its key",
		Why: "this apply deleted the CA key from " + strings.Join(clients, ", ") +
			". A copy of the key, or of a previous certificate of such a node, can be used to act as a server until the CA is replaced",
		Next: "Change tls.ca_rotation and apply. The cluster keeps serving, and API clients need new certificates afterwards."}
}
