// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package session implements what sessions and locks need a clock for. The sessions, locks and lock delays themselves are
// tables of the state machine (package kv), which has no clock.
//
// The leader invalidates a session whose TTL has expired or whose node has failed (expirer.go), and renews sessions in
// its memory. A new leader restarts all TTLs, but only the first election after a renewal has that effect (idle.go). Every
// server runs a timer for each lock delay, and the leader removes the delay with a log entry (timers.go).
package session
