// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import "github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"

// Types of Config that other packages of the engine declare.
type (
	// Server is one server of the cluster.
	Server = contract.Server
	// Timing holds raft's timeouts. The defaults suit a LAN.
	Timing = contract.Timing
)
