// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package local runs a cluster's nodes on the local machine. Each node has its own loopback address and uses the same
// ports. Agents and engines are detached processes, and disks are files.
//
// Each cluster has its own network, 127.0.x.0. The run that creates a cluster locks the network until the agents have
// started, and from then on the agents mark it as used. A cluster without a running agent does not hold its network.
//
// As root, a disk is a mounted loop device backed by a sparse file, so that each disk can be stalled independently.
// Without root it is a plain directory. The record stores the choice as "mode", and a plain directory has no Device.
//
// The cluster's directory contains:
//
//	cluster.json                   the record: names, addresses, disks; see record.go
//	lock                           held by the process that changes the cluster
//	bin/holdfast-<sha256>          the binary that the nodes run
//	bin/cluster.json               a copy of the record, used if the original is missing or corrupt
//	disks/<node>-<disk>.img        a disk image; .img.*.new is unfinished and never held data
//	nodes/<node>/                  the agent's directory, and agent.log
//	nodes/<node>/data1, …/side     mount points; each store is in the subdirectory store/
//
// Each step is idempotent, and is durable before the next step relies on it, so the next run resumes one that was
// killed at any point. An image is renamed to its final name after it is formatted, and is never formatted again.
// Before a node's agent starts, the record notes that all its disks exist. From then on a missing disk counts as lost,
// because silently replacing it would make a voter forget its votes and acknowledged entries. A lost image is recreated
// only if the other nodes have their disks and form a majority, and its server then rejoins as a new member.
//
// Loop devices detach automatically on their last close, so one that was attached but not mounted does not outlive the
// process that attached it.
//
// A process belongs to the cluster if it runs one of the cluster's binaries on one of its node directories, or if an
// agent recorded its PID, start time and boot ID. No other process is ever signalled.
//
// The package is independent of raft, specs and Terraform. It does not resize disks.
package local
