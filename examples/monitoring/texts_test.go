// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package monitoring

import (
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/memlock"
)

var update = flag.Bool("update", false, "write the descriptions in rules.yml and the sections of RUNBOOK.md")

// A text is what an operator is told about an alert. Its description and its section of the runbook are generated from it.
type text struct {
	// meaning states the condition and its effect. It gives no advice.
	meaning string
	// finding is the kind under which holdfast status reports the condition, if it does.
	finding health.Kind
	// remedy is a constant of the engine if there is a finding. It is empty if the finding's remedy depends on the cause.
	remedy string
	// guide links to the procedure or the reference, below docs/.
	guide link
}

type link struct{ title, target string }

var (
	diskHangs   = link{"A disk hangs", "guides/repair.md#a-disk-hangs"}
	nodeDown    = link{"A node is down", "guides/repair.md#a-node-is-down"}
	noLeader    = link{"There is no leader", "guides/repair.md#there-is-no-leader"}
	fileCorrupt = link{"A file is corrupt", "guides/damaged-data.md#a-file-is-corrupt"}
	findLoad    = link{"Find the client that causes load", "guides/operations.md#find-the-client-that-causes-load"}
	sizing      = link{"Sizing", "guides/production.md#sizing"}
	rotation    = link{"Rotate certificates", "guides/tls.md#rotate-certificates"}
)

const remedyElections = "Check for a machine that lacks CPU time, for packet loss, and for a server whose data and side disks both stall."

var texts = map[string]text{
	"HoldfastLogOnSecondary": {
		"A log has been on its side disk for over a minute, and its data disk does not keep up. No write is lost.",
		health.FailedOver, health.RemedyFailedOver, diskHangs,
	},
	"HoldfastPrimaryHung": {
		"One operation on the data disk has been pending for over 5 s. An engine cannot start while that lasts. With a side disk, the finding is failed_over.",
		health.DiskHung, health.RemedyDiskHung, diskHangs,
	},
	"HoldfastServerLostWithDisk": {
		"A server reported a stalled, full or damaged store, and then stopped responding. Its own alerts have resolved.",
		health.LostWithDisk, health.RemedyLostWithDisk, diskHangs,
	},
	"HoldfastSecondaryInUse": {
		"A log failed over in the last five minutes. No write was lost. Occasional stalls are normal for network disks.",
		health.FailedOver, health.RemedyFailedOver, diskHangs,
	},
	"HoldfastFailoverFlapping": {
		"A disk stalled more than three times in 15 minutes. Each stall delays some writes by tens of milliseconds.", "",
		"Look for a periodic cause, such as an IOPS or burst limit, a backup or another workload. If writes regularly take more than 100 ms, use a faster disk. " +
			"A higher storage.wal_failover.unhealthy_op_threshold only hides the stalls.", diskHangs,
	},
	"HoldfastSideUnhealthy": {
		"The side disk is full, read-only, stalled or missing, so the log cannot fail over. Writes continue. After a crash, the engine may need that disk to start.",
		health.SideUnhealthy, health.RemedySideUnhealthy, link{"A side disk is lost", "guides/repair.md#a-side-disk-is-lost"},
	},
	"HoldfastSideNotArmed": {
		"The side disk is healthy, but the log would not fail over. Usually, storage.wal_failover.unhealthy_op_threshold exceeds storage.max_sync_duration.",
		health.FailoverOff, "", link{"Failover", "guides/failover.md"},
	},
	"HoldfastJournalFilling": {
		"The data disk is stalled, and the writes that the side disk holds for it near their limit. Fewer writes gain time.",
		health.SideFull, health.RemedySideFilling, diskHangs,
	},
	"HoldfastSideDiskFull": {
		"The side disk has less than 192 MiB free, or less than an eighth of a smaller disk, so it could bridge only a brief stall.",
		health.SideFull, health.RemedySideSpace, link{},
	},
	"HoldfastDataDiskRunningOut": {
		"The data disk stalls, and within 15 minutes the data outgrows the space for the snapshot that must end the stall.",
		health.DiskFull, health.RemedyDiskFilling, diskHangs,
	},
	"HoldfastSideDiskRunningOut": {
		"The data disk stalls, and at the current rate the side disk is full within 15 minutes. Fewer writes gain time.",
		health.SideFull, health.RemedySideFilling, diskHangs,
	},
	"HoldfastProgramNotLocked": {
		"The engine could not lock its code in memory, so a stalled boot disk can stop it.",
		health.NotLocked, memlock.Result{Err: os.ErrPermission}.Problem("engine").Next + ".", link{},
	},
	"HoldfastFsyncSlow": {
		"The mean latency of an fsync has exceeded 20 ms for ten minutes. Every write waits for one on a majority of the voters.", "",
		"If one node reports it, check its disk, its IOPS limit and what else uses it. If all do, reduce the writes or use faster disks.", sizing,
	},
	"HoldfastNodeDown": {
		"Prometheus has not been able to scrape the node for a minute.",
		health.Unreachable, health.RemedyUnreachable, nodeDown,
	},
	"HoldfastQuorumAtRisk": {
		"Voters are down, and all writes stop if one more fails or restarts.",
		health.Unreachable, health.RemedyUnreachable, nodeDown,
	},
	"HoldfastQuorumLost": {
		"Prometheus cannot scrape a majority of the voters. Unless the cause is its own certificate or token, writes fail and only stale reads succeed.",
		health.NoLeader, health.RemedyNoLeader, noLeader,
	},
	"HoldfastNoLeader": {
		"No follower has received a heartbeat for a minute, so no partition has a leader and writes fail.",
		health.NoLeader, health.RemedyNoLeader, noLeader,
	},
	"HoldfastNotReady": {
		"The engine runs, but requests through it have failed for two minutes: it has no leader, cannot forward to it, lags behind it, or leads without committing.",
		health.NotServing, health.RemedyNotServing, noLeader,
	},
	"HoldfastLinkFailing": {
		"A connection between two servers fails in one direction, in both, or for large packets. Requests may still succeed through a third server.",
		health.LinkFailed, "", link{},
	},
	"HoldfastElections": {
		"A partition changed its leader more than three times in 15 minutes. Each election pauses writes for about a second.", "", remedyElections, link{},
	},
	"HoldfastLeaderContactSlow": {
		"Followers respond to the leader slowly. At 500 ms it steps down.", "", remedyElections, link{},
	},
	"HoldfastRequestsFailing": {
		"More than 5 % of a node's requests have failed with status 500, 503 or 507 for five minutes. As in Consul, some invalid requests get 500 too.", "",
		"Run `holdfast status`. If the cluster is healthy, the label kind of http_requests_failed shows which requests fail.", findLoad,
	},
	"HoldfastDNSFailing": {
		"A node has dropped more than 5 % of its DNS queries, or answered them with SERVFAIL, for five minutes.", "",
		"Run `holdfast status` on that node, and check its connection to the servers and to its recursors.", link{},
	},
	"HoldfastChecksCritical": {
		"Health checks of a node have been critical for ten minutes, so DNS omits their services.", "",
		"Run `holdfast explain` with the name of the service to see the failing check. The node's log names each check that becomes critical.", link{},
	},
	"HoldfastDiskFilling": {
		"Less than a quarter of a data disk is free. The store grows with the data, because it keeps up to three snapshots.", "",
		"Check whether the store or other files use the space, and enlarge the disk before new data is refused.", sizing,
	},
	"HoldfastDiskFull": {
		"The remaining space is reserved for the next snapshot and the log. Unless a majority of the voters has more, new data is refused. Reads and deletes succeed.",
		health.DiskFull, health.RemedyDiskFull, sizing,
	},
	"HoldfastDataQuotaFilling": {
		"The data uses 80 % of its quota. At the quota, writes that add data are refused.",
		health.DataQuota, health.RemedyDataQuota, link{"Memory and data", "reference/quotas.md#memory-and-data"},
	},
	"HoldfastDataQuotaExceeded": {
		"Writes that add data fail with status 507. New sessions, locks, services and tokens succeed until their reserves are used up.",
		health.DataQuota, health.RemedyDataQuota, link{"Reserves", "reference/quotas.md#reserves"},
	},
	"HoldfastPrefixQuotaFilling": {
		"The keys under a prefix use at least 80 % of its quota. A write that does not fit fails with status 507. Other prefixes are not affected.",
		health.PrefixQuota, health.RemedyPrefixQuota, link{"Quotas of key prefixes", "reference/quotas.md#quotas-of-key-prefixes"},
	},
	"HoldfastClientsTurnedAway": {
		"All connections that the node allows were busy, so new clients received status 429.",
		health.Overloaded, "", link{"Connections", "reference/limits.md#connections"},
	},
	"HoldfastCertificateEnding": {
		"A certificate expires within 30 days, or is in the last quarter of a shorter lifetime. A host agent would have renewed its node's by now.",
		health.Certificate, "", rotation,
	},
	"HoldfastCertificateExpired": {
		"A certificate of the node has expired. Open connections stay open, and new ones fail. The plain port on the node's loopback address still works.",
		health.Certificate, "", rotation,
	},
	"HoldfastBackupOld": {
		"The newest backup is older than two intervals, or none exists.",
		health.Backup, health.RemedyBackupOverdue, link{"Save a snapshot", "guides/backup.md#save"},
	},
	"HoldfastBackupFailing": {
		"A server cannot access the destination of backups, so it takes none while it leads. Old backups are deleted only after a new one succeeds.",
		health.Backup, health.RemedyBackupFailing, link{"Credentials", "guides/backup.md#credentials"},
	},
	"HoldfastReplicasDiffer": {
		"Servers have different data at the same index. One that differs from the majority has stopped serving and voting. Without a majority, all keep serving.",
		health.Diverged, "", link{"A server has different data", "guides/damaged-data.md#a-server-has-different-data"},
	},
	"HoldfastFileCorrupt": {
		"A server has a corrupt file, and has not repaired it for five minutes. The quorum cannot rely on it.",
		health.FileCorrupt, "", fileCorrupt,
	},
	"HoldfastCorruptionFound": {
		"A server found a corrupt file in the last hour, so its disk, controller or memory damages data. It has repaired itself, unless it is down or HoldfastFileCorrupt fires.",
		health.CorruptionKept, "", fileCorrupt,
	},
	"HoldfastLogCorrupt": {
		"A part of the raft log was read back with a wrong checksum. The engine still serves correct data from memory. A repair ends the alert.",
		health.LogCorrupt, health.RemedyLogCorrupt, link{"A disk is lost", "guides/repair.md#a-disk-is-lost"},
	},
	"HoldfastLogDiverged": {
		"A follower received entries that differ from those that the leader wrote. If all followers report it, the faulty memory or network card is the leader's.",
		health.LogCorrupt, health.RemedyLogCorrupt, link{"Replace a store", "guides/damaged-data.md#replace-a-store"},
	},
	"HoldfastLogLinesDropped": {
		"A log sink did not accept lines fast enough, and the engine does not wait for it.", "",
		"For a file, check for a stalled or full disk; for a remote sink, its server. If it happens only in bursts, raise max-buffer-size in logs.yaml.", link{},
	},
}

func (x text) advice() string {
	if x.remedy == "" {
		return "`holdfast status` shows the cause and its remedy."
	}
	return x.remedy
}

func (x text) section(alert string) string {
	var references []string
	if x.finding != "" {
		references = append(references, "Finding: `"+string(x.finding)+"`.")
	}
	if x.guide.target != "" {
		references = append(references, "See ["+x.guide.title+"](../../docs/"+x.guide.target+").")
	}
	advice := strings.TrimSpace(x.advice() + " " + strings.Join(references, " "))
	return "## " + alert + "\n\n" + x.meaning + "\n\n" + strings.ReplaceAll(advice, "<", `\<`) + "\n\n"
}

// folded formats a paragraph as the lines of a description in rules.yml.
func folded(paragraph string) string {
	const indent, width = "            ", 150
	var lines []string
	for word := range strings.FieldsSeq(paragraph) {
		if last := len(lines) - 1; last >= 0 && len(lines[last])+len(word) < width {
			lines[last] += " " + word
		} else {
			lines = append(lines, indent+word)
		}
	}
	return strings.Join(lines, "\n") + "\n"
}

var (
	description = regexp.MustCompile(`(?s)(- alert: (\w+)\n.*?description: >-\n).*?( +runbook_url:)`)
	sections    = regexp.MustCompile(`(?s)<!-- generated: alerts -->\n.*<!-- end -->\n`)
)

// TestGeneratedTexts checks that the alerts and the runbook give the engine's remedies. It fails if a remedy changes in one of
// the three places.
//
//holdfast:suite generate
func TestGeneratedTexts(t *testing.T) {
	rules := readRules(t)
	if len(rules) != len(texts) {
		t.Errorf("there are %d alerts and %d texts", len(rules), len(texts))
	}
	book := "<!-- generated: alerts -->\n\n"
	for _, r := range rules {
		x, ok := texts[r.Alert]
		if !ok || x.finding == "" && x.remedy == "" {
			t.Fatalf("%s has no text, or neither a finding nor a remedy", r.Alert)
		}
		book += x.section(r.Alert)
	}
	generate(t, "RUNBOOK.md", sections, func([]string) string { return book + "<!-- end -->\n" })
	generate(t, "rules.yml", description, func(m []string) string {
		return m[1] + folded(texts[m[2]].meaning+" "+texts[m[2]].advice()) + m[3]
	})
}

// generate checks or rewrites the parts of a file that match.
func generate(t *testing.T, name string, part *regexp.Regexp, content func(submatches []string) string) {
	t.Helper()
	old, err := os.ReadFile(name)
	if err != nil || !part.Match(old) {
		t.Fatalf("%s has no generated part: %v", name, err)
	}
	want := part.ReplaceAllStringFunc(string(old), func(match string) string { return content(part.FindStringSubmatch(match)) })
	if *update {
		if err := os.WriteFile(name, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if diff := cmp.Diff(want, string(old)); diff != "" {
		t.Errorf("%s is out of date: run make generate; -want +got:\n%s", name, diff)
	}
}
