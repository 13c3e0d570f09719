// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package cluster runs engines that form a cluster in one process, on real directories that a test owns. A test can
// start, stop and kill nodes, cut the network between them, and hang their disks.
//
// Inside virtual.Test the cluster runs in virtual time on a network in memory. Elsewhere it runs in real time over TCP,
// for tests that use real sockets or other programs. Tests of this package use virtual time unless a comment gives a
// reason.
//
// A killed node loses its network and is then stopped: its peers see a crash, but it keeps what it had not synced.
// Package sim tests power cuts.
package cluster
