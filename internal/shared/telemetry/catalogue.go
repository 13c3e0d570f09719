// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import (
	"slices"
	"strings"
)

// A Description documents one metric. It is used for Prometheus HELP lines and to generate the documentation.
type Description struct {
	Name   string // dotted, as in Consul's JSON
	Type   string // counter, gauge, sample or histogram
	Labels []string
	Help   string // one sentence, with the unit
}

// Catalogue returns the descriptions of all engine metrics, sorted by name. It omits the metrics of the Go runtime and
// the process, which the Prometheus library describes.
func Catalogue() []Description {
	all := slices.Clone(catalogue)
	slices.SortFunc(all, func(a, b Description) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// help returns the text of a metric's HELP line, or its name if it has no description.
func help(name string) string {
	if i := slices.IndexFunc(catalogue, func(d Description) bool { return d.Name == name }); i >= 0 {
		return catalogue[i].Help
	}
	return name
}

var (
	perPartition = []string{"partition"}
	perStore     = []string{"partition", "store"}
	perSink      = []string{"sink"}
	perPeer      = []string{"peer_id"}
	perCall      = []string{"rpcType"}
)

var catalogue = []Description{
	// The status (engine/internal/features/clusterstatus).
	{"health.available", "gauge", nil, "1 while this server sees a leader that can commit in every partition."},
	{"health.finding.info", "gauge", []string{"kind", "severity", "variant", "about", "summary", "remedy"}, "1 for each current finding, with the texts of the status. It is not pushed."},
	{"health.findings", "gauge", []string{"kind", "severity", "variant", "about"}, "Findings about this node or the whole cluster. For those about a server that does not respond, about has its name."},
	{"health.healthy", "gauge", nil, "1 while the status is healthy. A client node judges only itself."},

	// Divergence detection (engine/internal/consensus/statehash).
	{"consistency.hash.duration", "sample", perPartition, "Time to hash the partition's data, in ms."},
	{"consistency.hash.index", "gauge", perPartition, "Raft index at which this server last hashed its data."},
	{"consistency.mismatched_servers", "gauge", perPartition, "Servers that differ from the majority or, without a majority, from this server."},
	{"consistency.quarantined", "gauge", perPartition, "1 while this server does not serve because its data differs from the majority."},

	// Writes, forwarding and elections (engine/internal/consensus/replica).
	{"kv.apply", "sample", perPartition, "Time from a client's write to its result, in ms."},
	{"kv.elected", "counter", perPartition, "Elections that this node won."},
	{"kv.entry.bytes", "sample", perPartition, "Size of a log entry in bytes."},
	{"kv.entry.commands", "sample", perPartition, "Commands that share one log entry."},
	{"kv.forwarded", "counter", perPartition, "Attempts of a write that were forwarded to the leader."},
	{"kv.history.limit", "gauge", perPartition, "Memory that the history of keys may use now, in bytes; 0 while it is disabled."},
	{"kv.history.size", "gauge", perPartition, "Estimated memory of the history of keys, in bytes."},
	{"kv.retries", "counter", perPartition, "Attempts of a write after its first one."},

	// Shared results of reads (engine/internal/base/memo).
	{"read.cache.builds", "counter", nil, "Results and parts of results that were computed for reads of the catalog."},
	{"read.cache.bytes", "gauge", nil, "Estimated memory of the results that are retained for other reads, in bytes."},
	{"read.cache.hits", "counter", nil, "Results and parts of results that a read shared with another."},
	{"read.queued", "counter", nil, "Lists, large requests and responses, and TLS handshakes that waited for a turn on a CPU."},

	// Views of client nodes (engine/internal/service/views and publisher).
	{"views.bytes", "gauge", nil, "Estimated memory of a client node's views, in bytes."},
	{"views.connections", "gauge", nil, "Client nodes whose views a server updates."},
	{"views.held", "gauge", nil, "Views that a client node holds, one per token and service, node, key or prefix."},
	{"views.reads", "counter", nil, "HTTP requests and DNS lookups that a client node served from a view."},
	{"views.relayed", "counter", nil, "Reads of a service or node, and watches of keys, that a client node relayed because it had no usable view."},
	{"views.subscriptions", "gauge", nil, "Views that a server updates."},
	{"views.updates", "counter", nil, "Changes of views that a server sent to client nodes."},

	// Service discovery.
	{"catalog.checks.critical", "gauge", nil, "Critical checks in this server's copy of the catalog, including failed nodes and maintenance mode."},
	{"checks.critical", "gauge", nil, "Critical checks among those that are registered with this node, without maintenance mode."},
	{"dns.queries", "counter", []string{"result"}, "DNS queries, by result: answered, empty, nxdomain, servfail, refused, invalid or dropped."},

	// Readiness and the links between nodes.
	{"gossip.handshakes", "counter", nil, "Connections that were opened for gossip probes and broadcasts. A steady rate means that UDP is blocked on the server port."},
	{"peer.accepted", "counter", []string{"use"}, "Connections that the server port has accepted, by use: relay and gossip for those of client nodes, and server for those of servers."},
	{"peer.departures", "gauge", nil, "Faulty stores of other servers that have since stopped responding."},
	{"peer.failed_links", "gauge", nil, "Links to other servers that fail, including those that a tunnel replaces."},
	{"relay.fallbacks", "counter", nil, "Requests and probes that a client node sent outside its shared connection, because the server did not accept that connection."},
	{"server.ready", "gauge", perPartition, "1 while this server can serve reads and writes of the partition."},

	// Only for a sink that follows Consul.
	{"acl.ResolveToken", "sample", nil, "As consul: time for a server to resolve a token, in ms."},
	{"agent.tls.cert.expiry", "gauge", nil, "As consul: seconds until the node's certificate or that of HTTPS expires, whichever is first."},
	{"autopilot.failure_tolerance", "gauge", nil, "As consul: healthy voters that can fail without a loss of quorum. A follower knows only whether they respond."},
	{"autopilot.healthy", "gauge", nil, "As consul: 1 while a leader exists and all servers are healthy. A follower knows only whether they respond."},
	{"catalog.deregister", "sample", nil, "As consul: time for a server to apply a successful /v1/catalog/deregister, in ms."},
	{"catalog.register", "sample", nil, "As consul: time for a server to apply a successful /v1/catalog/register, in ms."},
	{"client.rpc", "counter", nil, "As consul: requests that a client node has for the servers. Reads from its views do not count."},
	{"client.rpc.failed", "counter", nil, "As consul: those that no server responded to, or that got status 429, or 500 and above."},
	{"dns.domain_query", "sample", []string{"node"}, "As consul: time to serve a DNS query for the cluster's domain, in ms."},
	{"dns.ptr_query", "sample", []string{"node"}, "As consul: time to serve a reverse DNS query, in ms."},
	{"kvs.apply", "sample", nil, "As consul: time for a server to apply a successful write of a key, in ms."},
	{"rpc.cross-dc", "counter", []string{"datacenter"}, "As consul: HTTP requests that a server forwarded to another datacenter."},
	{"rpc.queries_blocking", "gauge", nil, "As consul: blocking queries that are waiting on a server."},
	{"rpc.request", "counter", nil, "As consul: API requests that a server received from other nodes of its cluster."},
	{"server.isLeader", "gauge", nil, "As consul: 1 while this server leads the default partition."},
	{"txn.apply", "sample", nil, "As consul: time for a server to apply a successful transaction that writes, in ms."},

	// Leader placement.
	{"placement.quorum_latency", "gauge", perPartition, "Round-trip time in which this server reaches a majority of the voters, in ms; 0 if unknown."},
	{"placement.transfers", "counter", []string{"partition", "reason"}, "Leadership transfers from this server, by reason: latency, locality, slow_leader or manual."},

	// Disks and the failover log.
	{"storage.data.prefix_quota_usage", "gauge", nil, "The highest ratio of a key prefix's data to its quota; 0 if no prefix has a quota."},
	{"storage.data.quota", "gauge", nil, "Size of the data at which writes that add data are refused, in bytes."},
	{"storage.data.size", "gauge", nil, "Estimated memory of the data of all partitions, in bytes."},
	{"storage.disk.free", "gauge", perStore, "Free bytes of the data disk."},
	{"storage.disk.full", "gauge", perStore, "1 while the data disk is too full for new keys."},
	{"storage.disk.seconds_left", "gauge", perStore, "Estimated time until a stalled data disk has no space for the next snapshot, in seconds. It is -1 unless the data grows during a stall."},
	{"storage.disk.size", "gauge", perStore, "Size of the data disk's file system in bytes."},
	{"storage.wal.fsync.latency", "sample", perStore, "Time of one call on the data disk's log, in ms."},
	{"storage.wal.failover.active", "gauge", perStore, "0 while the log writes to its data disk, 1 while it writes to the secondary."},
	{"storage.wal.failover.hedge.count", "gauge", perStore, "Slow operations that were written to both disks without a switch."},
	{"storage.wal.failover.journal.budget.bytes", "gauge", perStore, "Size limit of the journal on the secondary, in bytes."},
	{"storage.wal.failover.journal.bytes", "gauge", perStore, "Bytes in the journal that the data disk does not have yet."},
	{"storage.wal.failover.journal.seconds_left", "gauge", perStore, "Estimated time until the journal on the secondary is full, in seconds. It is -1 unless the journal grows."},
	{"storage.wal.failover.outlasting", "gauge", perStore, "1 while the engine serves from the secondary beyond storage.max_sync_duration."},
	{"storage.wal.failover.primary.duration", "gauge", perStore, "Time that the log has written to its data disk since the engine started, in ns."},
	{"storage.wal.failover.primary.hung", "gauge", perStore, "Age of the call on the data disk that is in progress, in ns."},
	{"storage.wal.failover.secondary.duration", "gauge", perStore, "Time that the log has written to the secondary since the engine started, in ns."},
	{"storage.wal.failover.side.armed", "gauge", perStore, "1 while the log can fail over to the secondary."},
	{"storage.wal.failover.side.fsync.latency", "sample", perStore, "Time of one synced write to the secondary, in ms."},
	{"storage.wal.failover.side.full", "gauge", perStore, "1 while the secondary has too little free space to bridge a stall."},
	{"storage.wal.failover.side.healthy", "gauge", perStore, "1 while the secondary accepts writes and responds in time."},
	{"storage.wal.failover.switch.count", "gauge", perStore, "Switches between primary and secondary, in either direction."},
	{"storage.wal.failover.write_and_sync.latency", "sample", perStore, "Time until a log operation is durable on the first disk, in ms."},

	// Scrubbing and repairs.
	{"storage.condition", "gauge", []string{"partition", "store", "state"}, "1 for the state of the store: working, slow, stalled, short_of_space or damaged."},
	{"storage.corrupt_files", "gauge", perPartition, "Corrupt files of this server that are not repaired yet."},
	{"storage.corruptions", "counter", perPartition, "Corrupt files that this server has found."},
	{"storage.repair.fetched_bytes", "counter", perPartition, "Bytes of entries and snapshots that this server has fetched from others to repair its own."},
	{"storage.repairs", "counter", perPartition, "Repairs that this server has completed from its memory or from other servers, or started by rejoining the cluster."},
	{"storage.scrub.bytes", "counter", perPartition, "Bytes that the scrubber has read."},
	{"storage.scrub.last_completed", "gauge", perPartition, "When the scrubber last finished reading all files, in seconds since 1970; 0 if it has not."},

	// Verification of the raft log (engine/verify).
	{"raft.logstore.verifier.checkpoints_written", "counter", nil, "Checksums of log ranges that this node wrote as leader."},
	{"raft.logstore.verifier.dropped_reports", "counter", nil, "Ranges that were not read back because the one before was still being read."},
	{"raft.logstore.verifier.ranges_verified", "counter", nil, "Ranges of the log that were read back and compared."},
	{"raft.logstore.verifier.read_checksum_failures", "counter", nil, "Ranges that read back differently from what was written: the disk or memory corrupts data."},
	{"raft.logstore.verifier.repaired_failures", "counter", nil, "Those of read_checksum_failures whose corrupt file the server has repaired since."},
	{"raft.logstore.verifier.skipped_ranges", "counter", nil, "Ranges that were not compared; skipped in /_status/stores has the reasons."},
	{"raft.logstore.verifier.write_checksum_failures", "counter", nil, "Ranges that reached this node differently from what the leader wrote."},

	// Scheduled backups (engine/internal/features/backups).
	{"backup.count", "gauge", nil, "Backups at the destination."},
	{"backup.failing", "gauge", nil, "1 while this node's last attempt to create or list backups has failed."},
	{"backup.interval", "gauge", nil, "Interval between backups in seconds; 0 after backups are disabled."},
	{"backup.last.size", "gauge", nil, "Size of the newest backup in bytes."},
	{"backup.last.time", "gauge", nil, "Start time of the newest backup, in seconds since 1970; 0 if no backup exists."},

	// Clients, certificates and the engine's own log.
	{"budget.evictions", "counter", nil, "Connections, requests and other holdings of clients that were ended to make room for a lighter client."},
	{"budget.limit", "gauge", []string{"resource"}, "What all clients together may hold: memory in bytes, descriptors or connections. 0 is unlimited."},
	{"budget.pressure", "gauge", nil, "1 while the node has lacked capacity for clients, or used 90 % of a budget, in 30 of the last 60 seconds."},
	{"budget.refusals", "counter", nil, "Refusals of clients by a budget or a limit, on all ports."},
	{"budget.used", "gauge", []string{"resource"}, "What all clients together hold, in the unit of budget.limit."},
	{"http.connections.refused", "counter", nil, "Connections of clients that were refused because all others were busy."},
	{"http.request", "sample", []string{"kind"}, "Time to serve an HTTP request, in ms."},
	{"http.requests.failed", "counter", []string{"kind", "code"}, "Responses with status 500, 501, 503 or 507, except for abandoned requests and the 503 that reports readiness or a service's health."},
	{"http.requests.limited", "counter", []string{"limit"}, "Requests, connections and queries that a limit refused, evicted or dropped on any port, and requests that the permissive mode allowed."},
	{"log.buffered.bytes", "gauge", perSink, "Bytes of log lines that wait for the sink."},
	{"log.messages.dropped", "counter", perSink, "Log lines that were dropped because the sink's buffer was full."},
	{"log.sink.errors", "counter", perSink, "Writes to the sink that failed."},
	{"process.unlocked_bytes", "gauge", nil, "Bytes of the program's files that are not locked in memory. Above 0, a stalled boot disk can stop this node."},
	{"security.certificate.ending", "gauge", []string{"certificate"}, "1 while the certificate is about to expire."},
	{"security.certificate.expiration.ca", "gauge", nil, "When the CA expires, in seconds since 1970."},
	{"security.certificate.expiration.https", "gauge", nil, "When the certificate of HTTPS expires, if HTTPS has its own certificate or CA, in seconds since 1970."},
	{"security.certificate.expiration.node", "gauge", nil, "When the node's certificate expires, in seconds since 1970."},
	{"security.handshakes.refused", "counter", []string{"listener", "cause"}, "Failed TLS handshakes of callers on the listener https or server, by cause: expired, unknown_authority, bad_certificate, no_certificate, refused_by_caller, not_tls or protocol."},

	// hashicorp/raft. The process has one set for all of its partitions.
	{"raft.apply", "counter", nil, "Log entries that were handed to raft on the leader."},
	{"raft.barrier", "counter", nil, "Barrier requests."},
	{"raft.candidate.electSelf", "sample", nil, "Time to request votes, in ms."},
	{"raft.candidate.preElectSelf", "sample", nil, "Time to request pre-votes, in ms."},
	{"raft.commitNumLogs", "gauge", nil, "Log entries in the newest batch that was applied."},
	{"raft.commitTime", "sample", nil, "Time from a log entry's dispatch to its commit on the leader, in ms."},
	{"raft.compactLogs", "sample", nil, "Time to remove old log entries after a snapshot, in ms."},
	{"raft.fsm.apply", "sample", nil, "Time to apply one log entry, in ms."},
	{"raft.fsm.enqueue", "sample", nil, "Time to queue a batch of log entries for the state machine, in ms."},
	{"raft.fsm.lastRestoreDuration", "gauge", nil, "Time that the newest restore of a snapshot took, in ms."},
	{"raft.fsm.restore", "sample", nil, "Time to restore the state machine from a snapshot, in ms."},
	{"raft.fsm.snapshot", "sample", nil, "Time for which a snapshot blocks the state machine, in ms."},
	{"raft.leader.dispatchLog", "sample", nil, "Time for the leader to write entries to its own log, in ms."},
	{"raft.leader.dispatchNumLogs", "gauge", nil, "Log entries in the newest batch that the leader wrote."},
	{"raft.leader.lastContact", "sample", nil, "Time since the leader last contacted a quorum, in ms."},
	{"raft.net.getRPCType", "sample", nil, "Time to read the type of an incoming RPC, in ms."},
	{"raft.net.rpcDecode", "sample", perCall, "Time to decode an incoming RPC, in ms."},
	{"raft.net.rpcEnqueue", "sample", perCall, "Time to queue an incoming RPC, in ms."},
	{"raft.net.rpcRespond", "sample", perCall, "Time to respond to an incoming RPC, in ms."},
	{"raft.peers", "gauge", nil, "Servers in raft's configuration. Only a leader updates it."},
	{"raft.removeOldLogs", "sample", nil, "Time to remove the whole log after installing a snapshot, in ms."},
	{"raft.replication.appendEntries.logs", "counter", perPeer, "Log entries that were sent to a server."},
	{"raft.replication.appendEntries.rpc", "sample", perPeer, "Time for a server to append log entries, in ms."},
	{"raft.replication.heartbeat", "sample", perPeer, "Time for a server to respond to a heartbeat, in ms."},
	{"raft.replication.installSnapshot", "sample", perPeer, "Time to send a snapshot to a server, in ms."},
	{"raft.restore", "counter", nil, "Snapshots that were restored."},
	{"raft.rpc.appendEntries", "sample", nil, "Time to handle log entries of the leader, in ms."},
	{"raft.rpc.appendEntries.processLogs", "sample", nil, "Time to queue what the leader committed, in ms."},
	{"raft.rpc.appendEntries.storeLogs", "sample", nil, "Time to write log entries of the leader, in ms."},
	{"raft.rpc.installSnapshot", "sample", nil, "Time to install a snapshot of the leader, in ms."},
	{"raft.rpc.processHeartbeat", "sample", nil, "Time to handle a heartbeat, in ms."},
	{"raft.rpc.requestPreVote", "sample", nil, "Time until a pre-vote request is refused or passed to raft, in ms."},
	{"raft.rpc.requestVote", "sample", nil, "Time for raft to handle a vote or pre-vote request, in ms."},
	{"raft.snapshot.create", "sample", nil, "Time to initialize a snapshot, in ms."},
	{"raft.snapshot.persist", "sample", nil, "Time to write a snapshot, in ms."},
	{"raft.snapshot.takeSnapshot", "sample", nil, "Time to take a snapshot, from request to completion, in ms."},
	{"raft.state.candidate", "counter", nil, "Times that this server became a candidate."},
	{"raft.state.follower", "counter", nil, "Times that this server became a follower."},
	{"raft.state.leader", "counter", nil, "Times that this server became the leader."},
	{"raft.thread.fsm.saturation", "sample", nil, "Share of time for which raft's state machine goroutine is busy, 0 to 1."},
	{"raft.thread.main.saturation", "sample", nil, "Share of time for which raft's main loop is busy, 0 to 1."},
	{"raft.transition.heartbeat_timeout", "counter", nil, "Elections started because the leader's heartbeat timed out."},
	{"raft.transition.leader_lease_timeout", "counter", nil, "Times that a leader stepped down because no quorum responded."},
	{"raft.verify_leader", "counter", nil, "Times that the leader confirmed its leadership with a quorum."},

	// Histograms of samples, for Prometheus only.
	{"http.request.seconds", "histogram", []string{"kind"}, "Time to serve an HTTP request, in seconds."},
	{"kv.apply.seconds", "histogram", perPartition, "Time from a client's write to its result, in seconds."},
	{"raft.commitTime.seconds", "histogram", nil, "Time from a log entry's dispatch to its commit on the leader, in seconds."},
	{"raft.leader.dispatchLog.seconds", "histogram", nil, "Time for the leader to append entries to its own log, in seconds."},
	{"raft.rpc.appendEntries.storeLogs.seconds", "histogram", nil, "Time for a follower to append entries to its log, in seconds."},
	{"storage.wal.failover.write_and_sync.latency.seconds", "histogram", perStore, "Time until a log operation is durable on the first disk, in seconds."},
	{"storage.wal.fsync.latency.seconds", "histogram", perStore, "Time of one synced write to the data disk's log, in seconds."},

	// raft-wal, the backend wal.
	{"raft.wal.head_truncations", "counter", nil, "Log entries that were removed from the front, after a snapshot."},
	{"raft.wal.last_segment_age_seconds", "gauge", nil, "Seconds that it took to fill the newest full segment."},
	{"raft.wal.log_appends", "counter", nil, "Appends to the log, each of one or more entries."},
	{"raft.wal.log_entries_read", "counter", nil, "Log entries that were read."},
	{"raft.wal.log_entries_written", "counter", nil, "Log entries that were written."},
	{"raft.wal.log_entry_bytes_read", "counter", nil, "Bytes of log entries that were read."},
	{"raft.wal.log_entry_bytes_written", "counter", nil, "Bytes of log entries that were written."},
	{"raft.wal.segment_rotations", "counter", nil, "Times that the log rotated to a new segment."},
	{"raft.wal.stable_gets", "counter", nil, "Reads of raft's term and vote."},
	{"raft.wal.stable_sets", "counter", nil, "Writes of raft's term and vote."},
	{"raft.wal.tail_truncations", "counter", nil, "Log entries that were removed from the end because they conflicted with the leader's."},

	// raft-boltdb, the backend boltdb.
	{"raft.boltdb.getLog", "sample", nil, "Time to read a log entry, in ms."},
	{"raft.boltdb.logBatchSize", "sample", nil, "Bytes of one append to the log."},
	{"raft.boltdb.logSize", "sample", nil, "Bytes of one log entry."},
	{"raft.boltdb.logsPerBatch", "sample", nil, "Log entries of one append."},
	{"raft.boltdb.storeLogs", "sample", nil, "Time of one append, in ms."},
	{"raft.boltdb.writeCapacity", "sample", nil, "Log entries per second that the disk could write at the speed of the latest append."},
}
