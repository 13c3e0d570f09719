// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package sim is the simulator. It runs whole nodes in the virtual time of testing/synctest, on a network in memory and on
// the disks of package simdisk. Run takes a schedule, and returns what the judge has found.
//
//	generate, testdata ──▶ schedule ──▶ judge ──▶ events.go ──▶ machines, disks, network
//	                                      ▲                              │
//	                                      └── status, clients' records ──┘
//
// The disk sweep, the starts in any order, the maintenance and the random faults differ only in their schedules. A failing run prints its
// schedule, and a file in testdata keeps it. Goroutine scheduling and raft's timeouts do not follow a schedule, so a finding
// may need several runs to recur.
//
// To add a kind of fault, add a verb to package schedule, a case to events.go, and a line to generate/kinds.go.
//
// # What must hold
//
// Every schedule is held to the four rules of package judge, and to what the clients of package workload must observe. The
// simulator also sees inside the engines, and so requires throughout:
//
//   - every partition commits a write within 30 s while a majority of its voters is healthy and connected, plus 10 s for
//     each step of the highest raft_multiplier above 1, plus 20 flushes of the slowest disk (judge_progress.go). A server
//     counts as healthy if its disks are merely slow, or if its data disk hangs and its side disk works;
//   - no node is ready, and the cluster is not healthy, for 25 s times the highest raft_multiplier while no write
//     through that node succeeds (judge.Claims);
//   - there is no election while all disks are equally slow, unless leader placement moves the leader;
//   - if servers locate each other, a copy of one does not start while it reaches the running original;
//   - the keys of grow are accepted, those of fill are refused while a majority still has space, and clear succeeds
//     (disk_space.go). No snapshot exceeds the space that occupy leaves;
//   - a copy and its original do not both keep running while another server reaches both, the cluster is not healthy while
//     its replicas differ, and the status reports exactly the clocks that differ (judge_status.go);
//   - while no write succeeds, a fleet sends fewer bytes than at rest, and each node dials at most every 3 s (judge_fleet.go);
//   - a server that is only stopped or cut off keeps its vote for 15 minutes, unless the voters are even and may replace each other,
//     and autopilot's health fails while a member waits for its vote (judge_votes.go);
//   - no server votes twice in a term, and no term has two leaders, unless a server has returned to an earlier state;
//   - no server is quarantined or has a differing state hash, and only a damaged one reports corruption;
//   - a damaged server votes again without an operator, except that the schedule restores the files that no other server has,
//     such as the store's identity, once an exit has named them;
//   - an engine exits only after a disk fault other than slowness, with an error that names a damaged file, after a
//     removal, or after a recovery that excluded it, and in the last case it must (judge_exit.go);
//   - no bad disk makes a server exit while the others have no healthy quorum. If all others are healthy, a stalled server
//     exits after storage.max_sync_duration, unless it has a working side disk and the cluster is not exit-if-quorum;
//   - while a disk hangs or fails, every server that has been ready and is still running answers DNS and stale reads within a
//     second, and so does a client node that reaches all servers (judge_reads.go).
//
// Ignored flushes and copies can break an assumption. The simulator derives that from the events and the elections
// (judge_loss.go). It then suspends the clients, excuses the writes since the fault, requires the status to report the loss if a
// server knows of it, and replaces the quarantined stores when the cluster settles (operator_loss.go).
//
// When all faults are over (judge_converge.go):
//
//   - every node accepts writes;
//   - a fleet is ready and quiet again, and each of its nodes has opened a bounded number of connections per event, besides gossip;
//   - all servers have the same membership, in which each votes and none has the ID of an erased log;
//   - in every partition, all servers have the same state hash and write byte-identical raft snapshots;
//   - nothing that abandoned servers wrote is visible;
//   - a recent scheduled backup exists, and all retained ones are intact.
//
// A cluster with discovery must also recover from maintenance, as Consul does (judge_applications.go). Its operator only forces retired
// servers to leave, unless new ones have replaced them in a cluster of odd size:
//
//   - within two minutes, DNS on every node has exactly the current machines, a lock can be taken, and a watch is woken;
//   - the servers are not healthy for more than 25 s before that;
//   - a long session without checks outlasts every interruption of its server, and its removal;
//   - autopilot's health has status 200, and lists exactly the current servers, with their addresses and versions;
//   - a client node that starts finds a healthy majority within 25 s, whichever server is down.
//
// An unrelated cluster may take over freed addresses and names (neighbour.go). Neither cluster may then serve the other's keys or
// acknowledge its writes, no lock may have two holders, and no server of the neighbour may exit (judge_neighbour.go).
//
// TestJudgeFinds and TestStallsAreFound show that lost writes, a lost server and a lack of progress are noticed.
//
// # What it does not show
//
// A paused process does no I/O but its timers keep running, so only real processes show how timers treat a pause. A clock
// step changes the times that enter the log and the expiry of the history, but not the times of tokens, certificates,
// backups or the timeline. After a cut in one direction the other keeps delivering, as through a proxy. Without discovery,
// servers have a configured list of each other. Clients cannot reach the servers that a recovery abandoned, or a copy. An
// upgrade changes the version that a node reports, but not its code. No host agent runs. Package simdisk lists the limits
// of the disks.
package sim
