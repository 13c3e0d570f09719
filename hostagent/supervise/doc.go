// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package supervise keeps a node's engine running while that is the desired state, and never runs more than one engine.
//
// By default, the engine is a child process in its own session that logs to a file, so it survives the agent. A new
// agent adopts it by the PID, start time and boot ID in engine-process.json. If the previous agent died before it wrote
// that file, the new agent searches the process table.
//
// In systemd mode, the engine is a unit ([Unit]). systemd restarts it after a crash, and the agent starts, stops and
// restarts it with systemctl. The agent polls the unit's state every second, and also watches the process. A manual
// systemctl stop lasts until the spec is sent again or the agent restarts.
//
// Decisions are pure functions of the observed state (decide.go and unitdecide.go). The operating system is accessed
// through Launcher, Process and Runner.
//
// The node directory holds wanted.json (the desired state, running or stopped), engine-process.json (the process's
// identity), engine.log and engine.log.1. In systemd mode, only wanted.json is used.
//
// No engine is started after a requested stop, or while its predecessor exists, even if the predecessor is "held":
// killed, but blocked in the kernel on disk I/O. systemd may abandon a held engine and start another, which the store's
// lock then keeps out. The package does not check the engine's health.
package supervise
