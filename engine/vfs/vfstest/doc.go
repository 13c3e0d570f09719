// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package vfstest provides simulated disks for tests: Mem loses power, Stall hangs and Faults fails. Each is a vfs.FS.
// Stall and Faults wrap another FS, so they can be stacked. OpenWAL opens a real raft-wal on any of them.
//
// Mem tracks written and durable data separately. CrashClone returns the disk as a restart after a power failure would
// find it. The original stays usable, so that late writes of a killed process never reach its successor. CrashPoints
// takes such clones before every change that the code under test makes.
//
// The disks start no goroutines, and block only on their own sync.Cond or for Stall.Latency. They therefore work in a
// testing/synctest bubble, provided that they are created inside it.
package vfstest
