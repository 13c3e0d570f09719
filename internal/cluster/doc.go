// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package cluster has no code of its own. Below it is what concerns a cluster as a
// whole, whoever asks for it:
//
//	platform  where machines and disks come from: local, ssh, gce
//	spec      what a cluster should be
//	config    a cluster as a person writes it, and what that means
//	observe   one look at all nodes
//	plan      what is observed and what is wanted, to steps, refusals and warnings; pure
//	run       an apply: makes the cluster what its spec says
//	manage    plan, apply and destroy by a configuration alone, without Terraform's state
//
// A package imports those above it, and platforms call nobody back. Nothing here knows
// Terraform, and nothing links raft.
package cluster
