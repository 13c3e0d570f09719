// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package replica runs one raft group on one server: the state machine, what it knows about the leader, and the paths of writes
// and reads. Features connect to it through package feature. Package membership decides when it starts, and as which server.
//
// # Writes
//
//	any server: Write numbers the command (origin, seq, floor) and encodes it once
//	   │ not the leader: package forward, one connection per peer and partition
//	   ▼
//	leader: admission → coalescer → log entry (1 MiB at most) → raft.Apply
//	   │ raft: the leader's disk and the followers' disks concurrently (package raftnet), then commit
//	   ▼
//	fsm.Apply: state machine, then a reply to every command of the entry
//
// The goroutine of the request passes the entry to raft, or writes to the leader's connection, unless another one is doing
// so. Raft's state machine goroutine replies and submits the next entry. A write on the leader therefore adds no goroutine
// switch, and a forwarded one adds two.
//
// If leadership or the connection is lost, the server resends the same bytes to the current leader until the retry window
// expires. The state machine recognizes the ID and returns the first result.
//
// # Reads
//
// Stale reads use the local state, once it has caught up after a start (freshness.go). Other reads use the leader's, once
// it has applied all earlier terms: default reads under its lease, consistent reads after a majority has confirmed it. A
// leader that transfers leadership first stops using its lease. A list reflects one state and is read in pages.
//
// # Bad disks and leadership
//
// The log fails over to its side disk without raft noticing. Condition returns the verdict on the store, which all decisions
// about disks read. The watchdog (watchdog.go) owns every leadership transfer, whether a caller requests it or the leader has
// trouble with its store or its links. transfer.go follows a transfer step by step.
//
// # Parts
//
// These parts of a Replica own their state:
//
//	leaderTracker  who leads, and whether this server may serve reads   has its own lock
//	tasks          the goroutines and the forwarding links              has its own lock
//	coalescer      the commands that wait for a log entry               has its own lock
//	claimQueue     the writes that wait for room in a prefix quota      has its own lock
//	confirmer      the reads that wait for a majority                   has its own lock
//	watchdog       the transfer in progress and earlier attempts        used by its goroutine only
//	troubles       what the watchdog has observed about this server     atomics
//	freshness      how current the local state is                       atomics, and a lock for Options.OnSettings
//
// The rest stays in Replica. Raft, its transport and the state machine do not change after Start, and nearly every path uses
// them. The signals of the shutdown form one sequence with stopping raft, which Shutdown shows in one place. transfers and
// deferWrites connect requests with the watchdog, and belong to neither.
//
// # Goroutines
//
// Shutdown refuses further calls of Spawn, cancels the context, closes the connections, stops raft, and then waits for the
// goroutines of the next three lists. Start starts these, which end with the context:
//
//	leaderRPC.run        serves the calls of other servers
//	watchCatchUp         ends earlier, once the state has caught up
//	watchContact         tracks the contact with the leader; ends earlier after a failure or a quarantine
//	watchForwarding      probes the leader; started through watchContact
//	Hooks.Run, eachTerm  one for each feature that has the hook Run or Lead
//
// Start also starts these, which end when raft has stopped:
//
//	watchLeader            maintains the LeaderInfo
//	watchdog.run           moves leadership
//	coalescer.reap         fails the entries that are in flight at the end
//	Transport.WatchLeader  notices a silent leader
//	Compactor.Run          keeps the log short
//	Checkpoints.Run        verifies the log
//	Tracker.Persist        saves what was applied; abandons its writer if the disk hangs
//
// These start on demand. They end with their work, which one of Shutdown's steps cuts short:
//
//	Link.Run                        by link, for each peer; runs until the context is canceled
//	one per accepted connection     by acceptForward, acceptAppends and leaderRPC.accept
//	catchUp                         by refreshLeader on a new leader; at most one
//	confirmer.run                   by the first waiting read; at most one
//	decideClaims                    by the first write that waits for a prefix quota; at most one
//	the admission of a restore      by admitRestoreKeys
//	a large read, a route call      by respond and serveShortcut
//	a follower's check, a transfer  by the watchdog; forceTransfer starts another for its call of raft
//	a dial, a raft operation        by prepareElection and WaitFor
//	those of other packages         by Spawn, which package raftnet also receives
//
// Shutdown does not wait for the following. coalescer.listen, which reap starts, and the helper of Wait block on futures that
// raft may never complete. The helper of while ends with its context. The coalescer's timer and the callbacks of
// context.AfterFunc run once. Shutdown abandons its own helper if a disk hangs.
//
// # Lock order
//
//	Replica.starting → any other lock
//	leaderTracker.mu → tasks.mu
//	claimQueue.mu → tasks.mu
//
// Replica.starting is a channel that Start holds while it runs, and that Shutdown takes and keeps. No other locks of this
// package nest. Some are held during calls out of the package, which must not lead back to them:
//
//	leaderTracker.mu      raft's getters, Transport.Leader and Options.OnFail
//	claimQueue.mu         admission.Claims.Try
//	coalescer.mu          raft.Apply; replies are sent without it
//	freshness.settingsMu  the state machine's Settings, and Options.OnSettings
//	largeReads.turn       Hooks.AdmitRead, the state machine's read, and the reply
package replica
