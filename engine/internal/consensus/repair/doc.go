// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package repair finds and repairs the corrupt files of a partition. Package damage makes the decisions.
//
//	scrub or read ──▶ keep the evidence ──▶ repair from memory ──▶ scrub again ──▶ repaired
//	                                                                    │ still corrupt after three rounds
//	no refill ────▶ ask the leader ──▶ set the data aside ◀── restart ◀─┴─ ask the leader
//	                                          └──▶ join under a new ID
//
// A running server has its state in memory. It replaces a corrupt log or snapshot by taking a snapshot and compacting the
// log, and writes small files again. It keeps serving meanwhile, and needs no permission.
//
// A server that cannot start first tries to fetch what it has lost from the others (stopped.go, package refill). If that
// fails, it may have lost votes or acknowledged entries, so it must not act under its ID again. SetAside
// renames its data once the leader has confirmed that a healthy majority has everything (package membership).
//
// Corrupt files are kept, and repairs stop when a store has too many of them. The decision to rejoin is recorded before
// anything is renamed, and the record moves with the last rename, so a start after a crash repeats the remaining steps.
package repair
