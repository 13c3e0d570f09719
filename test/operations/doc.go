// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package operations compares how Consul and Holdfast get through maintenance. Both run the same [Sequence] of steps under
// the name consul, with the same configuration files, behind a firewall that admits only Consul's ports.
//
// After each step, and while a server is away, applications must be served again: every node has the earlier writes and
// accepts a new one, and the client nodes serve current DNS answers, a lock and a watch. Autopilot must then report
// exactly the running servers as healthy voters. [Judge] compares the two runs.
//
// The sequences, the configuration files and the verdict are pure functions. Only the test files start processes, each in a
// network namespace of its own. "make testoperations" runs them, as root.
package operations
