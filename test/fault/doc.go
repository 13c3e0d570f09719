// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package fault runs clusters of real processes under faults. It shows what the simulator in package sim cannot: the
// kernel's file systems and sockets, paused timers, and mixed versions. Both use the packages workload and judge.
//
// TestProcesses runs three or five servers and a client node with mutual TLS, default-deny ACLs, one or two partitions,
// both log backends and scheduled backups. Each cluster goes through four histories with 90 s of faults
// (engines_faults_test.go):
//
//	process   killed, also during a raft snapshot or a log conversion; stopped; paused, one or all; leaves
//	operator  leadership is transferred; one server changes its log backend or raft_multiplier; the workload
//	          is slowed to a few requests per second (engines_rate_test.go)
//	client    for a few seconds, hundreds of large blocking queries, unread responses, unfinished requests and silent
//	          connections to one node; servers have limits.memory = 512MiB (engines_overload_test.go)
//	disks     those of package baddisk (engines_disks_test.go). As root, file systems are frozen and filled; with FUSE, devices hang or
//	          flush slowly (test/internal/faultdisk). Errors are injected inside the process
//	network   as root: hops of up to 60 ms, random and size-dependent packet loss, a blocked server port, and cuts, also
//	          around a paused leader (test/internal/netns)
//
// One fault then runs alone (engines_single_test.go): all disks are slow and the leader is killed; all data disks hang or
// all processes are paused for longer than storage.max_sync_duration; the leader loses its large packets or its inbound
// port; or files are damaged. Writes must succeed, readiness and health must be true, and no engine may exit except with
// an error that names a damaged file.
//
// If the clone has the previous release, every other cluster starts on it. During the faults of the first history the
// nodes are upgraded, one server is rolled back and forward, and the format level is raised if there is a newer one.
//
// After each history, every node must accept writes, and all servers must vote, use their configured backend and have
// the same state hash. All backups must be intact, and one must be from this history. No process may panic, or exit
// without a fault. Neither a pause nor a slow disk excuses an exit.
//
// TestDiskSample runs the schedules of the sweep over one bad disk on such clusters.
//
// Elections are not counted, progress is not judged while faults overlap, and damage passes through the page cache. No boot
// disk stalls, and no clock is stepped.
//
// # Faults at random
//
// The suite fault runs clusters under random faults, both in the simulator and as real processes. It checks linearizability,
// mutual exclusion, watches, ACL enforcement and progress. It also checks that no node registers a service that its token
// does not allow, that all replicas are equal, and that "ready" and "healthy" imply that a write succeeds.
//
// Watchers, ?cached and DNS at client nodes must see only states that the catalog had, limited to what their token may read.
// The index of a view must not decrease, and nothing that was written after a revocation may reach the revoked token. These
// rules also apply to watchers of a key prefix, but an unchanged list may keep the index that the watcher sent. Only for
// services must a default read fail once a revocation is acknowledged. A copy of a key prefix that follows the changes since an
// index must equal the list at that index, also across a restore. The explanation of a DNS name follows the rules for DNS until
// its token is revoked. It may then show a part of any one state, and must show nothing once the faults have ended. The
// explanation of a lock must name its holder.
//
// The faults include kills, pauses and power cuts; the faults of one bad disk, except ignored flushes; zeroed blocks; and
// packet loss that depends on direction or size. With real processes, a careless client also overloads a node for a few
// seconds.
//
// In the simulator, a seed selects the cluster's configuration and four phases of about a minute: overlapping faults
// (random), one fault for up to 25 minutes (lasting), corrupt files (damage), membership changes (membership) and recoveries
// (recovery). A run continues after a failing seed, saves its schedule and journal as fault-SEED.log in bin/_artifacts, and
// lists all failing seeds at the end.
//
// Real processes run with TLS, ACLs, a client node and both log backends, and are upgraded from the latest release if the clone
// has its commit. As root, each has its own file systems, which are frozen and filled, and its own network namespace, whose
// packets are delayed and dropped; this needs /dev/net/tun. Slow and hanging devices need /dev/fuse. A failing history saves
// its journal and all logs as fault-processes-SEED.log.
//
//	make test-long SUITE=fault                            # four minutes
//	make test-long SUITE=fault ARGS="-time 8h"            # overnight
//	make test-long SUITE=fault ARGS="-phase damage"       # only one kind of phase
//	go test ./test/sim -timeout 0 -v -run TestForLong -virtual 24h    # this much virtual time
//	go test ./test/sim -v -failfast -count 5 -run TestHistory -seed 4711    # replay a failed seed
package fault
