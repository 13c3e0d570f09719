// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package monitoring

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The scrape configuration adds targetLabels to every series. The engine adds engineLabels to some.
var (
	targetLabels = []string{"cluster", "node", "instance"}
	engineLabels = []string{"partition", "store", "sink", "kind", "severity"}
)

var (
	usedLabel = regexp.MustCompile(`\$labels\.(\w+)`)
	byClause  = regexp.MustCompile(`^(?:sum|count|max) by \(([^)]*)\)`)
)

// TestAlerts checks that every alert has a summary, a description, a test and a runbook section. It fails if a section
// is renamed, or if a cluster-wide alert uses $labels.node.
func TestAlerts(t *testing.T) {
	runbook, err := os.ReadFile("RUNBOOK.md")
	if err != nil {
		t.Fatal(err)
	}
	tests, err := os.ReadFile("rules_test.yml")
	if err != nil {
		t.Fatal(err)
	}
	const book = "https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#"
	seen := map[string]bool{}
	for _, r := range readRules(t) {
		if !strings.HasPrefix(r.Alert, "Holdfast") || seen[r.Alert] {
			t.Errorf("alert %q: name is a duplicate or does not start with Holdfast", r.Alert)
		}
		seen[r.Alert] = true
		if s, fixed := r.Labels["severity"]; fixed && s != "critical" && s != "warning" {
			t.Errorf("%s: severity %q", r.Alert, s)
		}
		if r.Annotations["summary"] == "" || r.Annotations["description"] == "" {
			t.Errorf("%s: summary or description is missing", r.Alert)
		}
		if got, want := r.Annotations["runbook_url"], book+strings.ToLower(r.Alert); got != want {
			t.Errorf("%s: runbook_url %s, want %s", r.Alert, got, want)
		}
		if !strings.Contains(string(runbook), "\n## "+r.Alert+"\n") {
			t.Errorf("%s: RUNBOOK.md has no section", r.Alert)
		}
		if !r.selectsFindings() && !strings.Contains(string(tests), `alertname="`+r.Alert+`"`) {
			t.Errorf("%s: rules_test.yml does not test that it fires", r.Alert)
		}
		labels := slices.Concat(targetLabels, engineLabels)
		if m := byClause.FindStringSubmatch(r.Expr); m != nil {
			labels = strings.Split(m[1], ", ")
		}
		for _, text := range r.Annotations {
			for _, m := range usedLabel.FindAllStringSubmatch(text, -1) {
				if !slices.Contains(labels, m[1]) {
					t.Errorf("%s: label %s is not among the alert's labels %q", r.Alert, m[1], labels)
				}
			}
		}
	}
	for _, m := range regexp.MustCompile(`(?m)^## (Holdfast\w+)$`).FindAllSubmatch(runbook, -1) {
		if !seen[string(m[1])] {
			t.Errorf("RUNBOOK.md explains %s, which is not an alert", m[1])
		}
	}
}

// released are the names of the alerts that have been released, by their severity. Routes and silences refer to both.
var released = map[string]string{
	"critical": `LogOnSecondary PrimaryHung ServerLostWithDisk JournalFilling DataDiskRunningOut SideDiskRunningOut QuorumAtRisk QuorumLost
		NoLeader NotReady DiskFull DataQuotaExceeded ClientsTurnedAway CertificateExpired ReplicasDiffer FileCorrupt LogCorrupt
		LogDiverged`,
	"warning": `SecondaryInUse FailoverFlapping SideUnhealthy SideNotArmed SideDiskFull ProgramNotLocked FsyncSlow NodeDown LinkFailing Elections
		LeaderContactSlow RequestsFailing DNSFailing ChecksCritical DiskFilling DataQuotaFilling PrefixQuotaFilling CertificateEnding
		BackupOld BackupFailing CorruptionFound LogLinesDropped`,
}

func TestReleasedAlertsRemain(t *testing.T) {
	rules := readRules(t)
	for severity, names := range released {
		for name := range strings.FieldsSeq(names) {
			if !slices.ContainsFunc(rules, func(r rule) bool { return r.Alert == "Holdfast"+name && r.Labels["severity"] == severity }) {
				t.Errorf("there is no alert Holdfast%s with the severity %s", name, severity)
			}
		}
	}
}
