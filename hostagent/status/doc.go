// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package status gathers the observations for an agent's status: the state of the spec's directories and their disks,
// and the engine's own report.
//
// Any call that touches a disk may block for as long as the disk hangs. Each runs in its own goroutine, at most one per
// directory, and the caller waits only for a bounded time. A hung disk therefore costs one blocked goroutine and makes
// only its own directory's status stale. The mount table is in kernel memory and is read directly.
//
// The package writes nothing.
package status
