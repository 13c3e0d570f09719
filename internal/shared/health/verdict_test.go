// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

var noon = time.Date(2026, 3, 14, 12, 0, 0, 0, time.UTC)

// cluster is a healthy cluster under test: voters a, b and c, non-voter n and client x. a leads two partitions.
type cluster map[string]*Node

var names = []string{"a", "b", "c", "n", "x"}

// free returns a fault that leaves a percentage of a data disk of b.
func free(percent int64, full bool) func(cluster) {
	return func(c cluster) {
		s := &c["b"].Report.Stores[0]
		s.SizeBytes, s.FreeBytes, s.Condition = 100<<30, percent<<30, JudgeStore(StoreFacts{Full: full})
		if full {
			c["b"].Report.Problems = []api.Problem{{Kind: string(DiskFull), What: "the disk is full", Failing: true}}
		}
	}
}

func newCluster() cluster {
	c := cluster{"x": {Name: "x", Role: Client, Engine: Running, Report: &api.NodeStores{}}}
	for _, name := range names[:4] {
		n := &Node{Name: name, Engine: Running, Report: &api.NodeStores{}}
		for _, partition := range []string{"default", "p2"} {
			p := api.Partition{Name: partition, State: "Follower", Leader: "a", Term: 4, CommitIndex: 1000, AppliedIndex: 1000, LastContactMS: 20}
			if name == "a" {
				p.State, p.LastContactMS = "Leader", 0
			}
			n.Report.Stores = append(n.Report.Stores, api.Store{ID: "id-" + name, Path: "/" + partition, Partitions: []api.Partition{p},
				Failover: api.Failover{Mode: "side-disk", Active: api.Primary, Sides: []api.Side{{Path: "/side", Armed: true, Healthy: true}}}})
		}
		c[name] = n
	}
	c["n"].Role = NonVoter
	return c
}

func (c cluster) log(name string) *api.Failover { return &c[name].Report.Stores[0].Failover }

func (c cluster) partition(name string, store int) *api.Partition {
	return &c[name].Report.Stores[store].Partitions[0]
}

func (c cluster) set(state EngineState, nodes ...string) {
	for _, name := range nodes {
		c[name].Engine, c[name].Report = state, nil
	}
}

// isolate makes servers lose the leader of one partition.
func (c cluster) isolate(store int, since time.Duration, nodes ...string) {
	for _, name := range nodes {
		p := c.partition(name, store)
		p.State, p.Leader, p.LastContactMS = "Candidate", "", since.Milliseconds()
		p.Term += 9 // servers without pre-vote raise their term
	}
}

func (c cluster) failOver(name string, ago, hung time.Duration) {
	log := c.log(name)
	log.Active, log.HungNS, log.LastSwitch = api.Secondary, int64(hung), &api.Switch{At: noon.Add(-ago), Reason: "late"}
}

func TestProgress(t *testing.T) {
	link := api.Problem{Kind: string(LinkFailed), What: "a link fails", Failing: true}
	for name, tc := range map[string]struct {
		fault func(cluster)
		want  string
	}{
		"the leader commits nothing": {func(c cluster) {
			c.partition("a", 0).NoProgress, c.partition("a", 0).NotReady, c.partition("b", 0).NotReady = "why", "why", "why"
		}, "unavailable, tolerance 0, ready []: no_progress@"},
		"a deposed leader commits nothing": {func(c cluster) {
			*c.partition("c", 0) = api.Partition{Name: "default", State: "Leader", Term: 3, NoProgress: "why"}
		}, "degraded, tolerance 0, ready [a b n x]: cut_off@c"},
		"a follower cannot forward":       {func(c cluster) { c.partition("b", 1).NotReady = "why" }, "degraded, tolerance 0, ready [a c n x]: not_ready@b"},
		"a client's link fails":           {func(c cluster) { c["x"].Report.Problems = []api.Problem{link} }, "degraded, tolerance 1, ready [a b c n x]: link_failed@x"},
		"a quarter of a disk is free":     {free(25, false), "healthy, tolerance 1, ready [a b c n x]:"},
		"less of a disk is free":          {free(24, false), "healthy, tolerance 1, ready [a b c n x]: disk_filling@b"},
		"a full disk has its own finding": {free(1, true), "degraded, tolerance 1, ready [a b c n x]: disk_full@b"},
		"a repair has kept corrupt files": {func(c cluster) {
			c["b"].Report.Problems = []api.Problem{{Kind: string(CorruptionKept), What: "files are kept"}}
		}, "healthy, tolerance 1, ready [a b c n x]: corrupt_files_kept@b"},
		"a client without a leader": {func(c cluster) {
			c["x"].Report.Problems, c["x"].Leaderless = []api.Problem{link}, true
		}, "degraded, tolerance 1, ready [a b c n]: cut_off@x"},
	} {
		c := newCluster()
		tc.fault(c)
		v := c.judge()
		got := fmt.Sprintf("%s, tolerance %d, ready %v:", v.Status, v.FailureTolerance, v.Ready)
		for _, f := range v.Findings {
			got += fmt.Sprintf(" %s@%s", f.Kind, f.Node)
		}
		if got != tc.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, tc.want)
		}
	}
}

func (c cluster) judge() Verdict {
	var nodes []Node
	for _, name := range names {
		if r := c[name].Report; r != nil {
			judgeStores(r)
		}
		nodes = append(nodes, *c[name])
	}
	return Judge(nodes, noon)
}

func TestJudge(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(cluster)
		// want has the status, the failure tolerance, the ready nodes, and the servers that may stop.
		want string
		// findings are "severity kind node", with a question mark if transient.
		findings []string
	}{
		{"healthy", func(cluster) {}, "healthy 1 ready=abcnx stop=abcn", nil},
		{"no leader", func(c cluster) { c.isolate(0, time.Minute, "a", "b", "c", "n"); c["x"].Leaderless = true },
			"unavailable 0 ready= stop=", []string{"critical no_leader"}},
		{"an election in one partition", func(c cluster) { c.isolate(1, time.Second, "a", "b", "c", "n") },
			"unavailable 0 ready=x stop=", []string{"critical no_leader?"}},
		{"a voter is cut off", func(c cluster) { c.isolate(0, time.Minute, "c") },
			"degraded 0 ready=abnx stop=c", []string{"critical cut_off c"}},
		{"a non-voter has just lost contact", func(c cluster) { c.isolate(1, time.Second, "n") },
			"degraded 1 ready=abcx stop=abcn", []string{"critical cut_off n?"}},
		{"a client is cut off", func(c cluster) { c["x"].Leaderless = true },
			"degraded 1 ready=abcn stop=abcn", []string{"critical cut_off x?"}},
		{"a deposed leader has not noticed", func(c cluster) { p := c.partition("c", 0); p.State, p.Leader, p.Term = "Leader", "c", 3 },
			"degraded 0 ready=abnx stop=c", []string{"critical cut_off c?"}},
		{"followers still name a stopped leader", func(c cluster) { c.set(Stopped, "a") },
			"unavailable 0 ready=x stop=", []string{"critical no_leader?", "critical no_leader?", "critical engine_stopped a"}},
		{"the leader's agent is down", func(c cluster) { c.set(Unknown, "a") },
			"degraded 0 ready=bcnx stop=a", []string{"critical unreachable a"}},
		{"nothing responds", func(c cluster) { c.set(Unknown, "a", "b", "n", "x"); c.set(Stopped, "c") }, "not_observed 0 ready= stop=",
			[]string{"critical unreachable a", "critical unreachable b", "critical unreachable n", "critical unreachable x", "critical engine_stopped c"}},
		{"every engine is down", func(c cluster) {
			c.set(Exited, "a")
			c.set(Held, "b")
			c.set(Starting, "c", "n")
			c["x"].Leaderless = true
		}, "unavailable 0 ready= stop=",
			[]string{"critical no_leader", "critical engine_held b", "critical engine_exited a", "warning engine_starting c?", "warning engine_starting n?"}},
		{"an engine hangs", func(c cluster) { c.set(Unresponsive, "c") },
			"degraded 0 ready=abnx stop=c", []string{"critical engine_unresponsive c"}},
		{"a server joins", func(c cluster) { c.isolate(0, 0, "c"); c.partition("c", 0).Waiting = "it catches up" },
			"degraded 0 ready=abnx stop=c", []string{"warning joining c"}},
		{"a partition has failed", func(c cluster) { c.partition("b", 1).Error = "no space" },
			"degraded 0 ready=acnx stop=b", []string{"critical partition_failed b"}},
		{"lag at the limit", func(c cluster) { c.partition("b", 0).AppliedIndex -= MaxLag }, "healthy 1 ready=abcnx stop=abcn", nil},
		{"lag above the limit", func(c cluster) { c.partition("b", 0).AppliedIndex -= MaxLag + 1 },
			"degraded 0 ready=abcnx stop=b", []string{"warning lagging b?"}},
		{"a data disk hangs", func(c cluster) { *c.log("b") = api.Failover{Mode: "disabled", HungNS: int64(8 * time.Second)} },
			"degraded 0 ready=abcnx stop=", []string{"critical disk_hung b"}},
		{"a non-voter's data disk fails", func(c cluster) { c.log("n").PrimaryError = "input/output error" },
			"degraded 1 ready=abcnx stop=abc", []string{"critical disk_failed n"}},
		{"a log is on its side disk", func(c cluster) { c.failOver("b", 9*time.Second, 9*time.Second) },
			"degraded 1 ready=abcnx stop=", []string{"warning failed_over b"}},
		{"a log has just failed over", func(c cluster) { c.failOver("b", 0, 200*time.Millisecond) },
			"degraded 1 ready=abcnx stop=", []string{"warning failed_over b?"}},
		{"a brief stall is over", func(c cluster) { c.failOver("b", 3*time.Second, 0) },
			"healthy 1 ready=abcnx stop=", []string{"notice failed_over b?"}},
		{"a log stays on its side disk", func(c cluster) { c.failOver("b", time.Hour, 0) },
			"degraded 1 ready=abcnx stop=", []string{"warning failed_over b?"}},
		{"a side disk is frozen", func(c cluster) { c.log("a").Sides[0].Armed = false; c.log("b").Sides[0].Healthy = false },
			"degraded 1 ready=abcnx stop=abcn", []string{"warning side_disk_unhealthy b?", "warning failover_off a?"}},
		{"a side disk is almost full", func(c cluster) { c.log("a").Sides[0].Alarm = true },
			"degraded 1 ready=abcnx stop=abcn", []string{"critical side_disk_full a"}},
		{"settings disable failover", func(c cluster) { c.log("a").Off = "the threshold is too high" },
			"healthy 1 ready=abcnx stop=abcn", []string{"notice failover_off a"}},
		{"a corrupt log", func(c cluster) { c["b"].Report.Stores[0].Verification = &api.Verification{ReadChecksumFailures: 1} },
			"degraded 1 ready=abcnx stop=abcn", []string{"critical log_corrupt b"}},
		{"a quarantine", func(c cluster) {
			c.partition("a", 0).StateHash = &api.StateHash{Diverged: []string{"c"}}
			p := c.partition("c", 0)
			p.State, p.StateHash = "Shutdown", &api.StateHash{Diverged: []string{"c"}, Quarantined: true}
		}, "degraded 0 ready=abnx stop=c", []string{"critical quarantined c", "critical diverged a"}},
		{"engines report problems", func(c cluster) {
			c["a"].Report.Problems = []api.Problem{{What: "no backup", Next: "Fix it", Kind: "backup"}, {What: "one zone", Next: "Spread", Kind: "placement"}}
			c["b"].Report.Problems = []api.Problem{{What: "from a released engine", Next: "Fix it"}, {What: "from a later one", Next: "Fix it", Kind: "new"}}
			c["x"].Report.Problems = []api.Problem{{What: "expired", Next: "Renew it", Kind: "certificate", Failing: true}}
			c["a"].Host = []Finding{{Kind: Other, Severity: Notice, Summary: "no backup"}, {Kind: Other, Severity: Notice, Summary: "slow side disk", Remedy: "Replace it."}}
		}, "degraded 1 ready=abcnx stop=abcn",
			[]string{"critical certificate x", "warning backup a", "warning other b", "warning other b", "notice other a", "notice placement a"}},
		{"a partial partition", func(c cluster) {
			c["a"].Report.Problems = []api.Problem{{What: "b only through c", Next: "Fix it", Kind: "partial_partition"}}
			c["b"].Report.Problems = []api.Problem{{What: "a only through c", Next: "Fix it", Kind: "partial_partition"}}
		}, "degraded 0 ready=abcnx stop=", []string{"warning partial_partition a", "warning partial_partition b"}},
		{"a backup is late", func(c cluster) { c["a"].Report.Backup = &api.Backup{Interval: "1h", NextAt: noon.Add(-time.Hour)} },
			"healthy 1 ready=abcnx stop=abcn", nil},
		{"a backup is overdue", func(c cluster) {
			c["a"].Report.Backup = &api.Backup{Interval: "1h", NextAt: noon.Add(-61 * time.Minute)}
			c["b"].Report.Backup = c["a"].Report.Backup
		}, "degraded 1 ready=abcnx stop=abcn", []string{"warning backup a"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster()
			tc.change(c)
			v := c.judge()
			stoppable := ""
			for _, name := range names[:4] {
				blocked := false
				for _, f := range v.Findings {
					blocked = blocked || f.BlocksStop(name)
				}
				if !blocked {
					stoppable += name
				}
			}
			if got := fmt.Sprintf("%s %d ready=%s stop=%s", v.Status, v.FailureTolerance, strings.Join(v.Ready, ""), stoppable); got != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
			var findings []string
			for _, f := range v.Findings {
				line := strings.TrimSpace(fmt.Sprintf("%s %s %s", f.Severity, f.Kind, f.Node))
				if f.Transient {
					line += "?"
				}
				findings = append(findings, line)
				if f.Summary == "" || !strings.HasSuffix(f.Remedy, ".") {
					t.Errorf("no summary or remedy: %+v", f)
				}
			}
			if diff := cmp.Diff(tc.findings, findings); diff != "" {
				t.Errorf("findings (-want +got):\n%s", diff)
			}
		})
	}
}

func TestFollowerHealthy(t *testing.T) {
	for f, want := range map[Follower]bool{
		{Silent: time.Second, Index: 1000 - MaxLag}: true,
		{Silent: time.Second + 1, Index: 1000}:      false,
		{Index: 999 - MaxLag}:                       false,
		{Index: 1000, Diverged: true}:               false,
	} {
		if got := f.Healthy(1000, time.Second); got != want {
			t.Errorf("%+v: healthy is %t", f, got)
		}
	}
}
