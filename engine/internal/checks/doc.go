// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package checks has the services that clients register with one node, runs their checks, and keeps the cluster's catalog
// like them.
//
// The node is right about its own services: what the catalog has of the node beyond them is taken out, but for what the
// leader writes about the cluster's servers. The catalog hears of a change at once, and all is compared every minute, so
// that it comes right again whatever happened to it. An output that changes while the status does not waits for that minute.
//
// # What it puts on disk
//
// A file for each service (file.go), replaced whole when it is registered, and when the agent is closed. So services outlive a
// restart, and a check goes on from the status that it had.
//
// # Goroutines
//
// One that compares, one that triggers a comparison after a restore, and one per check; Close ends them.
package checks
