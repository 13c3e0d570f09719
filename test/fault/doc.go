// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package fault runs clusters under random faults and checks their guarantees. `make fault` does so in virtual time
// and with real processes. Both use the clients and checkers of internal/workload.
//
// # In virtual time
//
// TestHistories runs whole nodes in a testing/synctest bubble, with the network and the disks in memory. A history
// lasts about five minutes and takes several seconds of CPU time.
//
// The seed selects the cluster (shape_test.go): three or five servers, client nodes, gossip, a second partition, log
// failover, hedge = 0s, TLS between nodes, default-deny ACLs, unequal raft timing, network hops of up to 60 ms,
// scheduled backups, a preferred locality for the leader, and frequent or default raft snapshots. It also selects a
// sequence of phases of three kinds.
//
// Random faults overlap freely (kinds_test.go):
//
//	disks     hang before or after a call takes effect, are slow, fail writes and syncs, are full
//	network   cut between two nodes or the leader and a follower, in one direction, or around a node; delay; low bandwidth; resets
//	process   a server or client node is killed, stopped or paused, or leaves; leadership is transferred
//	power     cut on one machine or all, also during a raft snapshot: unsynced writes are lost, torn or kept
//	data      a server returns with empty stores or without its logs, one server at a time
//
// Membership changes (membership_test.go): while a minority is unavailable, servers are added, are removed or leave.
// Then only a bare majority of the voters is available, including those that missed the changes.
//
// Recovery (recovery_test.go): a majority is lost, and one survivor or all get peers.json. Survivors may restart
// afterwards. The lost servers may return with their old logs, and may elect a leader before they reach a survivor.
//
// Goroutine scheduling and raft's timeouts do not follow the seed, so a finding may need several runs to recur.
//
// # As processes
//
// TestProcesses runs three or five servers and a client node with mutual TLS, default-deny ACLs, one or two partitions,
// both log backends and scheduled backups. Each cluster goes through four histories with 90 s of faults
// (engines_faults_test.go):
//
//	process   killed, also during a raft snapshot or a log conversion; stopped; paused; leaves
//	operator  leadership is transferred; one server changes its log backend or raft_multiplier
//	disks     as root: file systems are frozen and filled
//	network   as root: hops of up to 60 ms, packet loss and cuts, also around a paused leader (test/internal/netns)
//
// If the clone has the latest release, every other cluster starts on it. During the faults of the first history the
// nodes are upgraded, one server is rolled back and forward, and the format level is raised. To avoid that release's
// known bugs, this history has no leaves or unequal multipliers, and clients use only upgraded nodes.
//
// After each history, every node must accept writes, and all servers must vote, use their configured backend and have
// the same state hash. All backups must be intact, and one must be from this history. No process may panic, or exit
// without a fault. Progress during the faults is checked only in virtual time.
//
// # What must hold
//
// Package workload lists what clients must observe. In virtual time, the judge also requires throughout a history:
//
//   - every partition commits a write within 30 s while a majority of its voters is healthy and connected,
//     plus 10 s for each step of the highest raft_multiplier above 1 (progress_test.go);
//   - no server votes twice in a term, and no term has two leaders;
//   - no server reports a corrupt log or a differing state hash;
//   - an engine exits only after a disk fault, a removal, or a recovery that excluded it, and in the last case it must.
//
// When all faults are over (converge_test.go):
//
//   - every node accepts writes;
//   - all servers have the same membership, in which each votes and none has the ID of an erased log;
//   - in every partition, all servers have the same state hash and write byte-identical raft snapshots;
//   - nothing that abandoned servers wrote is visible;
//   - a recent scheduled backup exists, and all retained ones are intact.
//
// TestLostSyncsAreFound and TestStallsAreFound show that the suite notices lost writes and a lack of progress.
//
// # What it does not show
//
// In virtual time, a paused process does no I/O but its timers keep running. The store's identity and raft's snapshots
// are files of the operating system: they do not hang or fail, and completed writes to them survive a power cut.
// Only the wal backend runs there. Disks hang between operations of raft-wal, not within one, because virtual time
// stops while a goroutine waits for a mutex. Servers have a configured list of each other, and clients cannot reach
// the ones that a recovery abandoned.
//
// No clock is stepped, and no store is restored from an older copy.
package fault
