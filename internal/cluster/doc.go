// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package cluster has no code of its own. Its subpackages manage a cluster as a whole, for both the provider and the
// command line:
//
//	platform  providers of machines and disks: local, ssh, gce
//	spec      the desired state of a cluster
//	config    the user's configuration, and its conversion to a spec
//	observe   the current state of all nodes
//	plan      a pure function from current and desired state to steps, errors and warnings
//	run       the apply, which converges the cluster to its spec
//	manage    plan, apply and destroy without a Terraform state
//
// A package imports only those listed above it, and platforms never call into higher layers. None of them links
// Terraform or raft.
package cluster
