// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package ssh turns existing machines into a cluster's nodes. It connects to them with package sshhost, claims each for
// one node, installs the holdfast binary, and runs it to install the agent. The agent manages disks, users, units and
// engines; the platform only selects the disks, in Directory.Disk.
//
// Each machine has:
//
//	/var/lib/holdfast/node.json          the record of its cluster and node; see record.go
//	/var/lib/holdfast/node.json.*.new    a record whose write was interrupted
//	/usr/local/bin/holdfast, .previous   the current and the previous binary
//
// It also has the files that "holdfast agent install" creates and "holdfast agent remove" removes. The local machine
// gets a line in known_hosts if host keys are recorded on first use.
//
// The record is durable before anything else is installed, and is removed last. It is created atomically and
// exclusively, so only one of two concurrent runs claims a machine. Every step is idempotent, so the next run resumes
// one that lost its connection at any point.
//
// All machines are inspected before any is changed, and their problems are reported together. Once changes start, a
// failure on one machine does not stop the others.
//
// The owner of an unreachable machine is unknown. The reachable machines are trusted, so that a cluster can be observed
// while one is down. However, a cluster counts as absent only if all machines respond; otherwise an apply could create
// a second cluster.
//
// A destroy is recorded on every reachable machine until all machines are cleaned up. A partially destroyed cluster is
// therefore never repaired with empty disks, on which its nodes would have forgotten their votes.
//
// A machine that was replaced is recognized by the store on its disk, which is awaited; see disks.go.
//
// If the agent of a new binary does not start, the last working binary is restored.
//
// Each machine has one connection, which is opened on first use and kept until Close, unless its Route has Tunnels. It also
// carries requests to the agent. The agent's socket belongs to root, so other users reach it through sudo and
// "holdfast agent connect".
//
// The package is independent of raft, specs and Terraform, and never modifies disks itself.
package ssh
