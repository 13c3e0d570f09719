// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package units generates the files with which systemd runs a node: the agent's and engine's services, mount units and
// supporting drop-ins. It also plans the actions that turn the installed files into the desired ones. An agent in
// systemd mode uses it for the current spec, and `holdfast agent install` uses it for the agent's own unit.
//
//	Host ─▶ Make ─▶ Set ──┐
//	                      ├─▶ MakePlan ─▶ actions ─▶ Do ─▶ System
//	System ─▶ Observe ────┘
//
// Make and MakePlan are pure. External input cannot inject a line, word, specifier or variable into a file: values are
// quoted by systemd's rules, and values that cannot be quoted are rejected (escape.go).
//
// A plan never stops or restarts anything that a node depends on. The engine restarts during a rollout, and a mount
// that is in use stays mounted. Necessary restarts are only reported, with their reason. An installed file without
// Holdfast's marker line is foreign, and causes an error instead of being overwritten. Administrators' drop-ins
// (NAME.d) are never touched.
//
// The package runs systemd's commands instead of using D-Bus. An operator can repeat a logged command, systemctl works
// for root even when the bus does not, its per-property output is stable, and the static binary needs no extra library.
//
// The files of a Set are owned by root and replaced atomically. After a crash between any two actions, the next plan
// contains the remaining ones, because every action is derived from the observed state rather than from earlier
// actions.
package units
