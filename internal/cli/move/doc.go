// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package move switches a running fleet from Consul to Holdfast, and back. Package migrateproto describes the phases, and package
// migrate copies the data.
//
// The decisions are pure functions: which machines remain (machines.go), which locks need a delay (locks.go), and what the
// operator does next (status.go). forward.go and back.go act on them. bypass.go finds the users of Consul that a move
// would leave behind.
//
// # Guarantees
//
// One cluster at most accepts writes. Holdfast opens only after every server of Consul has refused a write and a read, and
// the fence is lifted only after Holdfast has stopped accepting writes, or can no longer open.
//
// The way back lifts the fence only once no agent retries a write from before the switch. Whatever Consul accepts afterwards is
// therefore newer than Holdfast's data, and the copy keeps it.
//
// Nothing is stored outside the cluster, so any process can resume. Each step is conditional on the revision of the move, so a
// process that another has overtaken changes no phase.
package move
