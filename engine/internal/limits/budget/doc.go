// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package budget divides a node's memory and file descriptors among its clients, and decides who loses a connection or a request
// when they run out. Everything that a client makes the node hold is a Holding in the node's one Ledger. Raft and the disks do
// not use the ledger: their reserve is what its limits leave of the process's. A Cap adds a limit on the number of some holdings,
// such as the handshakes of a port, which is divided by the same rule.
//
// A resource is shared among tokens first, and then among the hosts that use one token. One such group may use 15/16 of it. The
// rest is for groups that hold at most 1/64, so that they are served without evicting anything. If a holding does not fit, the
// heaviest host of the heaviest group makes room, as long as it holds more than the applicant would (victim.go). Otherwise the
// ledger refuses, and evicts nothing.
//
// Every refusal, eviction and drop of a node passes through Ledger.Record. The ledger never waits, and starts no goroutine.
package budget
