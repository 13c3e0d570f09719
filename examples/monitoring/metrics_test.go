// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package monitoring

import (
	"bufio"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// awaited lists, by prefix, the metrics that the rules or the dashboard use but that the test cluster does not export.
// They are checked against the source instead, which must contain their exact names. A prefix that does not occur in the
// source at all is exempt.
var awaited = map[string][]string{
	"storage.wal.": {
		"storage.wal.failover.active",
		"storage.wal.failover.hedge.count",
		"storage.wal.failover.journal.budget.bytes",
		"storage.wal.failover.journal.bytes",
		"storage.wal.failover.primary.duration",
		"storage.wal.failover.primary.hung",
		"storage.wal.failover.secondary.duration",
		"storage.wal.failover.side.armed",
		"storage.wal.failover.side.healthy",
		"storage.wal.failover.switch.count",
		"storage.wal.failover.write_and_sync.latency", // a sample, in ms
		"storage.wal.fsync.latency",                   // a sample, in ms
	},
	"raft.logstore.verifier.": {
		"raft.logstore.verifier.ranges_verified",
		"raft.logstore.verifier.read_checksum_failures",
		"raft.logstore.verifier.repaired_failures",
		"raft.logstore.verifier.write_checksum_failures",
	},
	"security.certificate.": { // only with TLS
		"security.certificate.ending",
		"security.certificate.expiration.ca",
		"security.certificate.expiration.https",
		"security.certificate.expiration.node",
	},
	"dns.": { // only with a DNS port
		"dns.queries",
	},
	"backup.": { // only with scheduled backups
		"backup.failing",
		"backup.interval",
		"backup.last.time",
	},
	"process.": { // only if the engine runs in its own process
		"process.unlocked_bytes",
	},
	"log.messages.": {
		"log.messages.dropped",
	},
}

// foreign are metrics of Prometheus itself.
var foreign = []string{"up", "ALERTS"}

// TestMetrics checks that the engines export every metric that the rules and the dashboard use, and that every exported
// metric is in the catalogue. It fails if kv.elected is renamed, a name in a rule is misspelled, or a catalogue entry
// is removed.
func TestMetrics(t *testing.T) {
	used := map[string]string{} // metric → where
	for _, r := range readRules(t) {
		for _, m := range metricNames(r.Expr) {
			used[m] = "rules.yml: " + r.Alert
		}
	}
	d := readDashboard(t)
	for where, expr := range d.expressions() {
		for _, m := range metricNames(expr) {
			used[m] = "dashboard.json: " + where
		}
	}
	shown, source := exportedByCluster(t), measuredBySource(t)
	for _, name := range slices.Sorted(maps.Keys(shown)) {
		if !described(name) {
			t.Errorf("engines export %s, which has no description: add it to internal/shared/telemetry/catalogue.go", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(used)) {
		if slices.Contains(foreign, name) || shown[name] {
			continue
		}
		if !known(name, source) {
			t.Errorf("%s uses %s, which no engine exports", used[name], name)
		}
	}
}

// described reports whether a metric is in the catalogue. Go runtime and process metrics have their own descriptions
// and always pass.
func described(name string) bool {
	if strings.HasPrefix(name, "go_") || strings.HasPrefix(name, "process_") {
		return true
	}
	return slices.ContainsFunc(telemetry.Catalogue(), func(d telemetry.Description) bool {
		own := prometheusName(d.Name)
		return name == own || (d.Type == "sample" || d.Type == "histogram") && (name == own+"_sum" || name == own+"_count") ||
			d.Type == "histogram" && name == own+"_bucket"
	})
}

// known reports whether name is in awaited, and is either found in the source or exempt.
func known(name string, source *literals) bool {
	dotted := func(n string) bool {
		return prometheusName(n) == name || prometheusName(n)+"_sum" == name || prometheusName(n)+"_count" == name
	}
	for prefix, names := range awaited {
		if i := slices.IndexFunc(names, dotted); i >= 0 {
			return source.measures(names[i]) || !source.hasPrefix(prefix)
		}
	}
	return false
}

// exportedByCluster returns the metric names that three engines export after some writes and a leader change.
func exportedByCluster(t *testing.T) map[string]bool {
	t.Helper()
	c := cluster.New(t, cluster.Options{})
	leader := c.Leader("default")
	for _, node := range c.Names() {
		c.Put(node, "key", "value of "+node)
	}
	c.Stop(leader)
	survivor := c.Node(c.LeaderOther("default", leader))
	names := map[string]bool{}
	// A leader checks its followers twice per 500 ms lease, and raft reports the saturation of its loops once per
	// second.
	cluster.Eventually(t, "the late metrics", func() error {
		response, err := http.Get("http://" + survivor.HTTPAddr() + "/v1/agent/metrics?format=prometheus")
		if err != nil {
			return err
		}
		defer response.Body.Close()
		lines := bufio.NewScanner(response.Body)
		for lines.Scan() {
			if name := regexp.MustCompile(`^[a-zA-Z_:][\w:]*`).FindString(lines.Text()); name != "" {
				names[name] = true
			}
		}
		for _, late := range []string{"raft_leader_lastContact_sum", "raft_thread_main_saturation_sum", "health_findings"} {
			if !names[late] {
				return fmt.Errorf("%s is missing", late)
			}
		}
		return lines.Err()
	})
	return names
}

// literals holds the string literals of the production code, from which metric names may be built.
type literals struct{ all map[string]bool }

// measures reports whether name occurs as one literal, or as a prefix and a suffix.
func (l *literals) measures(name string) bool {
	if l.all[name] {
		return true
	}
	for i, r := range name {
		if r == '.' && l.all[name[:i+1]] && l.all[name[i+1:]] {
			return true
		}
	}
	return false
}

// hasPrefix reports whether any literal starts with prefix.
func (l *literals) hasPrefix(prefix string) bool {
	for s := range l.all {
		if strings.HasPrefix(s, prefix) {
			return true
		}
	}
	return false
}

func measuredBySource(t *testing.T) *literals {
	t.Helper()
	l := &literals{all: map[string]bool{}}
	for _, dir := range []string{"../../engine", "../../hostagent"} {
		err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			ast.Inspect(file, func(n ast.Node) bool {
				if lit, ok := n.(*ast.BasicLit); ok && lit.Kind == token.STRING {
					if s, err := strconv.Unquote(lit.Value); err == nil {
						l.all[s] = true
					}
				}
				return true
			})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return l
}

// prometheusName converts a dotted name as internal/shared/telemetry does.
func prometheusName(dotted string) string { return strings.ReplaceAll(dotted, ".", "_") }

var (
	noMetric   = regexp.MustCompile(`\{[^}]*\}|\[[^\]]*\]|"[^"]*"|\b(?:by|without|on|ignoring|group_left|group_right)\s*\([^)]*\)|\boffset\s+\w+|\b[0-9.]+(?:e[0-9]+)?\b`)
	identifier = regexp.MustCompile(`[a-zA-Z_:][\w:]*(\s*\()?`)
	operators  = []string{"and", "or", "unless", "bool"}
)

// metricNames returns the metric names in a PromQL expression by removing functions, operators, labels and durations.
// It supports only the subset of PromQL that the rules and the dashboard use.
func metricNames(expr string) (names []string) {
	for _, word := range identifier.FindAllString(noMetric.ReplaceAllString(expr, " "), -1) {
		if !strings.HasSuffix(word, "(") && !slices.Contains(operators, word) {
			names = append(names, word)
		}
	}
	return names
}

func TestMetricNames(t *testing.T) {
	for expr, want := range map[string][]string{
		`up{job="holdfast"} == 0`:                             {"up"},
		`sum by (a, b) (rate(x_sum{n=~"$n"}[5m])) > bool 1e9`: {"x_sum"},
		`a{} / (b > 0) > 0.8 unless on (c) d offset 1m == 1`:  {"a", "b", "d"},
		`vector(0) > 1`: nil,
	} {
		if diff := cmp.Diff(want, metricNames(expr)); diff != "" {
			t.Errorf("%s: %s", expr, diff)
		}
	}
}

// TestAwaited checks that an awaited metric is exempt only while the source has no metric with its prefix.
func TestAwaited(t *testing.T) {
	for _, tc := range []struct {
		name   string
		source []string
		want   bool
	}{
		{"storage_wal_fsync_latency_sum", nil, true},
		{"storage_wal_fsync_latency_sum", []string{"storage.wal.failover.active"}, false},
		{"storage_wal_fsync_latency_sum", []string{"storage.wal.fsync.latency"}, true},
		{"storage_wal_fsync_latency_sum", []string{"storage.wal.", "fsync.latency"}, true},
		{"storage_wal_fsync_latency_sum", []string{"storage.wal.", "fsync.seconds"}, false},
		{"storage_wal_fsync_latencies", nil, false},
	} {
		l := &literals{all: map[string]bool{}}
		for _, s := range tc.source {
			l.all[s] = true
		}
		if got := known(tc.name, l); got != tc.want {
			t.Errorf("%s with %q: %t", tc.name, tc.source, got)
		}
	}
}
