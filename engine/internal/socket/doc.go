// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package socket reads and writes TCP connections without waking other threads.
//
// Go's runtime takes every system call for one that may block. So the first call of a
// process that was idle wakes the runtime's monitor thread, which then looks every 20 µs
// for a call to take the processor from. A server with few clients is idle between any two
// messages, and pays that on the way of each write, several times.
//
// A call on a socket of package net never blocks, so the runtime need not hear of it.
// Waiting, deadlines and closing stay with package net.
package socket
