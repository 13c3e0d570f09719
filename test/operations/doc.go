// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package operations compares how Holdfast gets through maintenance with its latest release and with Consul: whatever one
// of them survives, it must survive. All run the same [Sequence] of steps under the name consul, with the same configuration
// files, behind a firewall that admits only Consul's ports.
//
// After each step, and while a minority of the servers is away for more than a few seconds, applications must be served again:
// every node has the earlier writes and accepts a new one, and the client nodes serve current DNS answers, a lock and a
// watch. After the step, autopilot must report exactly the running servers as healthy voters. [Judge] compares the runs.
//
// The sequences, the configuration files and the verdict are pure functions. Only the test files start processes, each in a
// network namespace of its own. The suite operations runs them, as root.
//
// # Running it
//
// A tour with every step runs with TLS and default deny, with client nodes of the latest release, and in plain text without
// the upgrade. Other [Fixed] sequences have rebuilds and long outages. The night's seed adds three sequences, whose outages
// last from a second to two minutes. The simulator covers longer ones, but a given sequence may have any duration. The
// release tier runs all of these, and the nightly tier draws one.
//
// A failure prints its sequence, and saves the nodes' logs in bin/_artifacts. A generated sequence in which all programs get
// stuck counts as skipped, and a fixed one fails.
//
//	make test-long SUITE=operations TIER=release ARGS="-sequences 12"    # every kind of discovery in each kind of cluster
//	make test-long SUITE=operations ARGS=-consul=false                   # only against the release
//	make test-long SUITE=operations ARGS="-sequence 'list-one secure: replace s1, reboot c1 without s2, kill leader for 20m'"
//
// A sequence with an upgrade starts on the latest release, while the references only restart. Put Consul 1.21 on PATH, because
// 1.7.3 recovers from less, and so excuses more.
package operations
