// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package gce makes a cluster's machines in a project of Google Compute Engine and keeps them
// what they should be: disks, instances and the firewall between them. What happens on a
// machine, once it has an address and host keys, is package ssh's: this one composes it.
//
// In the project, for a cluster "orders" with a node "a":
//
//	disk      orders-a-data-1, -data-2 …, orders-a-side    kept when the machine goes
//	instance  orders-a, its boot disk of the same name     goes with the machine
//	address   holdfast-orders-a                            the machine's, reserved; kept when the machine goes
//	firewall  holdfast-orders-nodes, holdfast-orders-ssh   server and HTTPS between nodes; SSH from given ranges
//	          holdfast-orders-clients, -dns, -other-dc, -health   other sources, if configured (sources.go)
//
// Names that would be longer than 63 characters end in a hash; see name.go. The first line of a description
// names the cluster that owns a resource. Instances and disks also have labels (labels.go), which are restored if they are
// lost (identify.go). A resource without proof of its owner is reported and never changed.
//
// A deletion needs positive evidence (deletion.go). A part counts as absent only after a request for its name (search.go).
//
// Ensure goes in rounds: observe, plan, act, until there is nothing left to do. The plan is pure (plan.go):
// what is there and what should be there give the actions. So a run that was cut at any point
// is continued by the next one, whatever it had begun, and no record but the
// resources themselves is needed. A mutation carries a request ID and is repeated with the same one,
// so that an answer that was lost makes nothing twice.
//
// Data is not lost by an apply: disks are made apart from instances and never deleted with one; a disk
// only grows; a disk that is gone, though its node was once made, is an error and is not
// replaced by a blank one, with which the node would have forgotten what it voted for. For the same
// reason a destruction labels every disk before it deletes the first: from then on it can only
// be ended.
//
// Ensure stops no machine that runs. What would is left to Stop, which whoever knows the
// cluster calls for one node at a time. Where Google refuses a change then, the machine runs again as it was (before.go).
//
// With Shared VPC, the firewall rules are in the host project (sharedvpc.go). Before the first change, Google is asked whether the
// credentials can make all of them (permissions.go).
//
// Google may show the project without a zone that is out (zones.go): what is not seen is not known to be gone.
//
// The package knows nothing of raft, specs and Terraform. It makes no network and no service
// account, and removes no single nodes.
package gce
