// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package localstate keeps the services and checks of one node, runs the checks, and syncs both to the cluster's catalog.
//
// The node is the authority on its own entries: any other entry that the catalog lists for the node is removed, except
// those that the leader maintains. A change is written immediately, and all entries are compared every minute. If only
// a check's output changes, the write is deferred (output.go).
//
// # Guarantees
//
// A change returns when it is in the catalog and on the data disk or the side disk. It does not wait for a cluster without a
// leader, but otherwise waits for as long as the changes before it make progress. Waiting changes are written together.
//
// If no disk responds, the outcome of a change is unknown; only the update of a TTL check succeeds then. A registration that the
// catalog refuses is undone. No entry delays the others by failing.
//
// # Tokens
//
// A service is written with the token of its definition or registration, or else with one of the node's (tokens.go). Its checks
// use the same one unless they have their own. The servers decide what needs a token. Changes that a client node accepts before
// it knows the cluster's ACL settings are verified, or else undone, before anything is written (unverified.go).
//
// # Passive mode
//
// While another agent owns the machine's services, the node only mirrors them to the catalog (passive.go, entries.go). It runs no
// check, and nothing expires.
//
// # Limits
//
// Every entry is charged to the client that registered it (cost.go), and so is every run of a check (turns.go). A
// registration can be refused, but stored entries are always loaded. A check that cannot run keeps its status.
//
// # What it puts on disk
//
// A file for each service (file.go), replaced whenever the service or the status of one of its checks changes. While that
// disk is late, the changes go to one file on the side disk (side.go).
//
// # Goroutines
//
// One syncs, one triggers a comparison after a restore, one audits the tokens, one writes the files, each check has one, and
// alias checks have one per target. The ones that sync and write start helpers, and wait for them (concurrently.go).
// Close waits for all of them. It does not wait for the one that writes to the side disk, which may hang.
package localstate
