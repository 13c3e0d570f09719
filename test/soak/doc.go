// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package soak ages a cluster, and checks that its use of resources levels off. It has only tests, which `make test-long
// SUITE=soak` runs.
//
// Each of ten rounds takes whatever has a lifetime through the bound that limits it, under names that were never used before.
// activities_test.go lists those bounds.
//
// # The verdict
//
// The suite soak runs ten rounds, each of which takes whatever has a lifetime through its internal bound, under new names. A
// test fails if each of the last three rounds uses more than any of the third to the fifth, beyond 4 MiB of heap, 8 MiB of
// disk, or 10 of anything else. The clusters have three servers and a client node in one process, with TLS and default deny.
//
//   - TestAgedCluster: Tombstones, catalog changes, tokens, accounts of clients, views, cached responses, log entries, events,
//     and the timeline's checks, locks and deletions, up to their bounds (test/soak/activities_test.go). Sessions, locks,
//     queries, services, abandoned watches, client nodes, backups, transfers and stalls. Then 21 minutes of virtual time. Must
//     level off: heap, goroutines, metric series, disk use.
//   - TestSockets: Those that open connections or files, in real time. Must level off: descriptors.
//   - TestStateMachine: A million writes and 65,536 processes, whose results are kept for retries. Must level off: heap.
//
// The aged cluster must then pass the property test of all blocking routes (test/watchcheck). Heap and goroutine profiles of
// rounds 5 and 10 are saved in bin/_artifacts. At night, -scale 0.05 shortens the rounds; heap and disk use then have no
// verdict.
//
// The soak does not cover lifetimes of an hour or more ten times. Its client nodes ask to be forgotten after 30 seconds instead
// of days. It also lowers two bounds: raft takes a snapshot every 1,024 entries, and each round shrinks the cached responses to
// 1 MiB.
//
// The limit is 4 MiB because the heap rises a little even without a leak:
//
//   - Ten rounds have too few client nodes to fill the results for retries (kv.origin), or the accounts (budget) of the servers
//     that resolve no tokens. They also have too few elections and stalls to fill the timeline.
//   - Raft adds connections to its pools as it needs them. Each has a buffer of 256 KiB at each end.
//   - A Go map whose keys keep changing grows even if its number of entries is constant, although ever more slowly.
package soak
