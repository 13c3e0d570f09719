// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package statehash detects a replica whose state differs from the majority, and quarantines it. The leader appends a
// marker to the log, every server hashes its tables at that marker, and the servers exchange the results. Package
// divergence decides what follows from them.
//
// A quarantine writes diverged.json and diverged.snap to the partition's directory.
package statehash
