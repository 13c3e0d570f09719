// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package alerts

import "github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"

// absences are the alerts for what a node cannot report, because it does not respond or exports no findings.
var absences = []Alert{
	{
		Name: "HoldfastNodeDown", Severity: health.Warning, For: "1m",
		Expr:    `up{job="holdfast"} == 0`,
		Covers:  []health.Kind{health.EngineUnresponsive, health.EngineHeld, health.EngineExited, health.EngineStopped, health.EngineStarting},
		Summary: "the node does not respond",
		Meaning: "Prometheus has not been able to scrape the node for a minute.",
		Remedy:  health.RemedyUnreachable,
		Guide:   nodeDown,
	},
	{
		Name: "HoldfastQuorumAtRisk", Severity: health.Critical, For: "5m",
		Expr: `sum by (cluster) (up{job="holdfast",voter!="no"}) == floor(count by (cluster) (up{job="holdfast",voter!="no"}) / 2) + 1
and sum by (cluster) (up{job="holdfast",voter!="no"}) < count by (cluster) (up{job="holdfast",voter!="no"})`,
		Cluster: true,
		Summary: "{{ $value }} voters are left, just enough for a quorum",
		Meaning: "Voters are down, and all writes stop if one more fails or restarts.",
		Remedy:  health.RemedyUnreachable,
		Guide:   nodeDown,
	},
	{
		Name: "HoldfastQuorumLost", Severity: health.Critical, For: "30s",
		Expr:    `sum by (cluster) (up{job="holdfast",voter!="no"}) <= floor(count by (cluster) (up{job="holdfast",voter!="no"}) / 2)`,
		Cluster: true,
		Summary: "no quorum, {{ $value }} voters respond",
		Meaning: "Prometheus cannot scrape a majority of the voters. Unless the cause is its own certificate or token, writes fail and only stale reads succeed.",
		Remedy:  health.RemedyNoLeader,
		Guide:   noLeader,
	},
	{
		Name: "HoldfastFindingsMissing", Severity: health.Warning, For: "10m",
		Expr:    `up{job="holdfast"} == 1 unless health_healthy{job="holdfast"}`,
		Summary: "the node exports no findings",
		Meaning: "The node does not export its findings, so most alerts cannot fire for it.",
		Remedy:  "Upgrade it to 0.6.0 or later. If its telemetry block has a prefix or a filter, remove that or adapt these rules.",
		Guide:   link{"Prefixes and filters", "reference/metrics.md#prefixes-and-filters"},
	},
}

const remedyElections = "Check for a machine that lacks CPU time, for packet loss, and for a server whose data and side disks both stall."

// trends are the alerts for the rate or the increase of a counter over several minutes. A node keeps only the totals, so these
// are not findings, and can fire while its status is healthy.
var trends = []Alert{
	{
		Name: "HoldfastSecondaryInUse", Severity: health.Warning,
		Expr:    `increase(storage_wal_failover_secondary_duration{job="holdfast"}[5m]) / 1e9 > 0`,
		Summary: "{{ $value | humanizeDuration }} of the last five minutes on the side disk of store {{ $labels.store }}",
		Meaning: "A log failed over in the last five minutes. No write was lost. Occasional stalls are normal for network disks.",
		Remedy:  health.RemedyFailedOver,
		Guide:   diskHangs,
	},
	{
		Name: "HoldfastFailoverFlapping", Severity: health.Warning,
		Expr:    `increase(storage_wal_failover_switch_count{job="holdfast"}[15m]) > 6`,
		Summary: "the log of store {{ $labels.store }} switched {{ $value | humanize }} times in 15 minutes",
		Meaning: "A disk stalled more than three times in 15 minutes. Each stall delays some writes by tens of milliseconds.",
		Remedy: "Look for a periodic cause, such as an IOPS or burst limit, a backup or another workload. If writes regularly take more than 100 ms, use a faster disk. " +
			"A higher storage.wal_failover.unhealthy_op_threshold only hides the stalls.",
		Guide: diskHangs,
	},
	{
		Name: "HoldfastFsyncSlow", Severity: health.Warning, For: "10m",
		Expr:    `rate(storage_wal_fsync_latency_sum{job="holdfast"}[5m]) / rate(storage_wal_fsync_latency_count{job="holdfast"}[5m]) > 20`,
		Summary: "an fsync of store {{ $labels.store }} takes {{ $value | humanize }} ms on average",
		Meaning: "The mean latency of an fsync has exceeded 20 ms for ten minutes. Every write waits for one on a majority of the voters.",
		Remedy:  "If one node reports it, check its disk, its IOPS limit and what else uses it. If all do, reduce the writes or use faster disks.",
		Guide:   sizing,
	},
	{
		Name: "HoldfastElections", Severity: health.Warning,
		Expr:    `sum by (cluster, partition) (increase(kv_elected{job="holdfast"}[15m])) > 3`,
		Cluster: true,
		Summary: "partition {{ $labels.partition }} changed its leader {{ $value | humanize }} times in 15 minutes",
		Meaning: "A partition changed its leader more than three times in 15 minutes. Each election pauses writes for about a second.",
		Remedy:  remedyElections,
	},
	// Raft also measures the time since the last contact with a voter that is down, and the mean remembers that for five minutes.
	{
		Name: "HoldfastLeaderContactSlow", Severity: health.Warning, For: "5m",
		Expr: `rate(raft_leader_lastContact_sum{job="holdfast"}[5m])
/ rate(raft_leader_lastContact_count{job="holdfast"}[5m]) > 200
unless on (cluster) max_over_time(health_findings{job="holdfast",kind=~"unreachable|cut_off|link_failed|no_leader"}[5m]) > 0`,
		Summary: "the leader's last contact with its followers was {{ $value | humanize }} ms ago on average",
		Meaning: "Followers respond to the leader slowly. At 500 ms it steps down.",
		Remedy:  remedyElections,
	},
	{
		Name: "HoldfastRequestsFailing", Severity: health.Warning, For: "5m",
		Expr: `sum by (cluster, node) (rate(http_requests_failed{job="holdfast",code!="501"}[5m]))
/ sum by (cluster, node) (rate(http_request_seconds_count{job="holdfast"}[5m])) > 0.05`,
		Summary: "{{ $value | humanizePercentage }} of the requests fail",
		Meaning: "More than 5 % of a node's requests have failed with status 500, 503 or 507 for five minutes. As in Consul, some invalid requests get 500 too.",
		Remedy:  "Run `holdfast status`. If the cluster is healthy, the label kind of http_requests_failed shows which requests fail.",
		Guide:   findLoad,
	},
	{
		Name: "HoldfastDNSFailing", Severity: health.Warning, For: "5m",
		Expr: `sum by (cluster, node) (rate(dns_queries{job="holdfast",result=~"servfail|dropped"}[5m]))
/ sum by (cluster, node) (rate(dns_queries{job="holdfast"}[5m])) > 0.05`,
		Summary: "{{ $value | humanizePercentage }} of the DNS queries fail",
		Meaning: "A node has dropped more than 5 % of its DNS queries, or answered them with SERVFAIL, for five minutes.",
		Remedy:  "Run `holdfast status` on that node, and check its connection to the servers and to its recursors.",
	},
	{
		Name: "HoldfastLogLinesDropped", Severity: health.Warning,
		Expr:    `increase(log_messages_dropped{job="holdfast"}[10m]) > 0`,
		Summary: "the log sink {{ $labels.sink }} dropped {{ $value | humanize }} lines in ten minutes",
		Meaning: "A log sink did not accept lines fast enough, and the engine does not wait for it.",
		Remedy:  "For a file, check for a stalled or full disk; for a remote sink, its server. If it happens only in bursts, raise max-buffer-size in logs.yaml.",
	},
}

// applications are the alerts about what is registered with the cluster. A cluster that reports a failing service works as it
// should, so that is not a finding.
var applications = []Alert{
	{
		Name: "HoldfastChecksCritical", Severity: health.Warning, For: "10m",
		Expr:    `checks_critical{job="holdfast"} > 0`,
		Summary: "{{ $value }} health checks are critical",
		Meaning: "Health checks of a node have been critical for ten minutes, so DNS omits their services.",
		Remedy:  "Run `holdfast explain` with the name of the service to see the failing check. The node's log names each check that becomes critical.",
	},
}
