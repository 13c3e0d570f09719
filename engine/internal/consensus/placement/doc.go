// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package placement decides which voter of a raft group should lead. It has no clock and no I/O: package live gathers
// its input and acts on its decisions.
//
// A server's quorum latency is the round-trip time in which it reaches a majority, and so the least time that a write takes
// while it leads. Each server measures its own (Meter) and shares it in a Report. The leader passes all reports to a
// Planner once per second.
//
// Leadership does not flap, for three reasons:
//
//   - Every move leads to a server that ranks strictly higher, by a margin. A constant network therefore has no cycle.
//   - The reason for a move must hold without interruption for some time.
//   - Each attempt doubles the pause before the next one. The servers share this History, so it outlasts a change of leader.
//
// Every transfer, including the Planner's, then passes Health.Decide (depose.go). It decides whether a leader in trouble gives
// way, and chooses the successor by one ranking (successor.go).
package placement
