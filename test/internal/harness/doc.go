// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package harness runs real processes for tests and benchmarks: engines, and the programs that they are compared with.
//
//   - [Holdfast] writes an engine's configuration and builds its command line.
//   - [Start] runs a command line as a [Process], which cannot outlive the test. [Total] reads its resource usage.
//   - [CA] issues certificates.
//   - [EnableACLs] turns on default-deny ACLs.
//   - [AskLeader] and [Leader] find the leader.
//
// The harness adds no setting to a configuration, and provides no client for the load. Both are part of what a
// benchmark measures, so the caller owns them.
package harness
