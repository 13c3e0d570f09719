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
//
// # Running it
//
// A tour with every step runs with TLS and default deny, with client nodes of the latest release, and in plain text without
// the upgrade. The night's seed adds three sequences. A failure prints its sequence, and saves the nodes' logs as
// bin/operations-*.log. A generated sequence in which both programs get stuck counts as skipped.
//
//	make testoperations SEQUENCES=12    # every kind of discovery in each kind of cluster
//	make testoperations SEQUENCE='list-one secure: replace s1, reboot c1 without s2'
//
// A sequence with an upgrade starts on the latest release, while Consul only restarts. Put Consul 1.21 on PATH, because 1.7.3
// recovers from less, and so excuses more.
package operations
