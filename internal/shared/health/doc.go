// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package health decides whether a cluster is healthy. [Judge] turns observations of nodes into a [Verdict]: the
// leaders, the failure tolerance, and a [Finding] with a remedy for each problem.
//
// Plans, rollout gates, the data source, the command line, the console and the host agent all use these rules, and
// autopilot shares those for replication. They differ only in what they can observe: the console and the
// command line see engines, and a plan also sees host agents.
//
// The package is pure. It performs no I/O and reads no clock, and it links only the API's types. It relies on no
// field that released engines omit: their problems have no kind, and are reported as [Other].
package health
