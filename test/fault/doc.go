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
// If the clone has the latest release, every other cluster starts on it. During the faults of the first history the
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
package fault
