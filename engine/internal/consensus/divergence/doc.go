// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package divergence decides whether the replicas of a partition differ. It has no clock, no
// goroutines and no I/O.
//
// The leader appends a marker to the log. Each server that applies it hashes its state at that
// index and exchanges the resulting [Digest] with every other server. Each server's [Monitor]
// reaches its own conclusion, so the leader is checked like any other server.
//
// A server has diverged if a majority of all voters share a digest that differs from its own.
// Unreachable voters and those that run an older version count toward the total, so the servers
// that remain after a [Quarantine] are always a quorum.
package divergence
