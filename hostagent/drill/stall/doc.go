// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package stall makes a mounted file system hang for a limited time, and ensures that it is thawed whatever happens.
//
// It freezes the file system with FIFREEZE, as fsfreeze does. Every write and fsync then blocks uninterruptibly in the
// kernel, as on an unresponsive disk. A file system that stays frozen leaves processes that cannot be killed, so a
// dedicated process, the thawer, does the freezing:
//
//	program ── socketpair ── thawer (own session, no terminal, cwd /)
//	   │  freeze, descriptor of the mount ──▶ │ FIFREEZE
//	   │ ◀─────────────────────────── frozen  │ waits for: release, deadline,
//	   │                                      │ end of the socket, a signal
//	   │ ◀─────────────────────────── thawed  │ FITHAW
//
// The following guarantees are each tested with signals on a loop device:
//
//   - If the calling program dies, the kernel closes its end of the socket and the thawer thaws.
//   - If the thawer dies, the program thaws through its own descriptor.
//   - If either process is stopped, the other thaws at the deadline. Every freeze has a deadline of at most [Most].
//
// A file system that another process has frozen is rejected and never thawed. If both processes are killed
// simultaneously, the file system stays frozen until `fsfreeze -u MOUNTPOINT` is run.
//
// The package writes no files. The caller is responsible for deciding whether a file system is safe to freeze.
package stall
