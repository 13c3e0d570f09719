// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package effective

import (
	"errors"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// TestObserved checks that the observed state of an unchanged node equals its planned state, and that each difference
// appears in exactly one place in "effective", with both values.
func TestObserved(t *testing.T) {
	d := clustertest.ThreeNodes()
	clustertest.SetNode(&d, "b", func(n *spec.Node) { n.LogStore.Verification.Interval = "5m" }) // a per-node override
	for name, tc := range map[string]struct {
		mode   string // failover mode; disabled by default
		change func(*agentapi.Status)
		// pending holds the operations that the agents report.
		pending observe.Pending
		differ  func(*Node) // turns the planned state into the expected observation
	}{
		"no drift": {},
		"an engine that was stopped": {
			change: func(s *agentapi.Status) { s.Engine.State = agentapi.EngineStopped },
			differ: func(e *Node) { e.Engine = "stopped" },
		},
		"drift with its own attribute": {
			change: func(s *agentapi.Status) {
				s.Spec.RaftLogStore.Verification.Interval = "60s"
				s.Spec.WALFailover.Mode = options.SideDisk
			},
			differ: func(e *Node) {
				e.RaftLogStore.Verification.Interval = "60s"
				e.WALFailover = Mode{options.SideDisk, []string{"/n/b/side"}}
			},
		},
		"a moved side disk": {
			mode: options.SideDisk,
			change: func(s *agentapi.Status) {
				s.Spec.SideDisk.Path, s.Side.Path = "/elsewhere", "/elsewhere"
			},
			differ: func(e *Node) {
				e.WALFailover.Sides, e.SideDisk = []string{"/elsewhere"}, &Store{Path: "/elsewhere"}
				e.SpecDifferences = []string{"side_disk.path: /elsewhere → /n/b/side"}
			},
		},
		"a transient failover is not drift": {
			mode: options.SideDisk,
			change: func(s *agentapi.Status) {
				s.Engine.Stores = &api.NodeStores{Stores: []api.Store{{Path: s.Stores[0].Path, EffectiveBackend: "wal",
					Failover: api.Failover{Mode: options.SideDisk, Active: agentapi.Secondary, SwitchCount: 1, Sides: []api.Side{{Path: "/n/b/side", Armed: true}}}}}}
				s.Problems = []agentapi.Problem{{What: "a disk hangs"}}
			},
		},
		"devices that a boot has renamed are not drift": {
			change: func(s *agentapi.Status) { s.Stores[0].Device, s.Side.Device = s.Side.Device, s.Stores[0].Device },
		},
		"an enlarged disk": {
			pending: observe.Pending{"b": {Operations: []agentapi.Operation{{Part: "disks", Text: "grow the ext4 of /dev/sdb from 10G to 12G"}}}},
			differ: func(e *Node) {
				e.Pending = []string{"disks: grow the ext4 of /dev/sdb from 10G to 12G"}
			},
		},
		"drift without its own attribute": {
			change: func(s *agentapi.Status) {
				s.Spec.Log.Level, s.Spec.Ports.HTTP, s.Spec.SideDisk = "trace", 8501, nil
			},
			differ: func(e *Node) {
				e.SpecDifferences = []string{"log.level: trace → info", "ports.http: 8501 → 8500",
					"side_disk.device: (nothing) → /dev/sideb", "side_disk.path: (nothing) → /n/b/side"}
			},
		},
		"a spec that was never sent": {
			change: func(s *agentapi.Status) { s.Spec, s.Stores, s.Engine.State = nil, nil, agentapi.EngineNone },
			differ: func(e *Node) {
				e.Engine, e.SpecDifferences, e.Stores = "none", []string{"the agent has no spec"}, []Store{}
				e.RaftLogStore, e.WALFailover = Log{}, Mode{Sides: []string{}}
			},
		},
		"an engine that needs a restart": {
			change: func(s *agentapi.Status) {
				s.Engine.RestartRequired = []agentapi.Change{{Attribute: "raft_logstore.verification.interval", From: "60s", To: "5m"}}
			},
			differ: func(e *Node) {
				e.RestartRequired = []string{"raft_logstore.verification.interval: 60s → 5m"}
				e.RaftLogStore.Verification.Interval = "60s"
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := d
			if tc.mode != "" {
				d.FailoverMode = tc.mode
			}
			st := clustertest.ConvergedStatus(t, d, "b")
			want := clustertest.Specs(d)["b"]
			expected := Planned(d, "b", Observed(observe.Node{Name: "b", Status: clustertest.ConvergedStatus(t, d, "b")}, nil, want, Node{}), want)
			if tc.change != nil {
				tc.change(&st)
			}
			got := Observed(observe.Node{Name: "b", Status: st}, tc.pending, want, Node{})
			if tc.differ != nil {
				tc.differ(&expected)
			}
			if diff := cmp.Diff(expected, got); diff != "" {
				t.Error(diff)
			}
			// An apply reports a shortfall exactly when the node differs from the plan.
			short := got.Shortfalls(d, "b", want)
			if (len(short) > 0) != (tc.differ != nil) {
				t.Errorf("not reached: %v", short)
			}
		})
	}
}

// TestUnresponsiveNode checks that an unresponsive node keeps its last observed values, and that the plan expects it to
// respond again.
func TestUnresponsiveNode(t *testing.T) {
	d := clustertest.ThreeNodes()
	silent := observe.Node{Name: "a", Err: errors.New("nobody there")}
	last := converged(t, d, "a")
	last.SpecDifferences = []string{"log.level: trace → info"}

	got := Observed(silent, nil, nil, last)
	want := last
	want.Agent = AgentUnreachable
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	p := Planned(d, "a", got, clustertest.Specs(d)["a"])
	if p.Agent != AgentRunning || p.Engine != agentapi.EngineRunning || !p.AgentVersion.IsUnknown() || len(p.SpecDifferences) > 0 {
		t.Errorf("planned: %+v", p)
	}

	if got := Observed(silent, nil, nil, Node{}); got.Engine != EngineUnknown || got.Stores == nil || got.SpecDifferences == nil || got.RestartRequired == nil || got.Pending == nil {
		t.Errorf("node that was never observed: %+v", got)
	}
}

// A node that does not report its pending operations keeps the previous ones.
func TestUnreportedPending(t *testing.T) {
	d := clustertest.ThreeNodes()
	now := converged(t, d, "a")
	now.Pending = []string{"services: write the unit holdfast-engine.service", "disks: grow the ext4 of /dev/sdb from 10G to 12G"}
	if got := Observed(observe.Node{Name: "a", Status: clustertest.ConvergedStatus(t, d, "a")}, observe.Pending{}, clustertest.Specs(d)["a"], now); len(got.Pending) != 2 {
		t.Errorf("node that reports no pending operations: %v", got.Pending)
	}
}

// converged returns the state of a node after a successful apply.
func converged(t *testing.T, d spec.Cluster, name string) Node {
	t.Helper()
	return Observed(observe.Node{Name: name, Status: clustertest.ConvergedStatus(t, d, name)}, nil, clustertest.Specs(d)[name], Node{})
}

// TestEffectiveAfterApply checks that an apply returns the planned values of informational attributes.
func TestEffectiveAfterApply(t *testing.T) {
	planned := Node{AgentVersion: types.StringValue("1"), Stores: []Store{{Path: "/s"}}}
	now := Node{AgentVersion: types.StringValue("2"), Engine: "running", Stores: []Store{{Path: "/t"}}}
	if diff := cmp.Diff(Node{AgentVersion: planned.AgentVersion, Engine: "running", Stores: planned.Stores}, AfterApply(now, planned)); diff != "" {
		t.Error(diff)
	}
	planned.AgentVersion = types.StringUnknown()
	if got := AfterApply(now, planned).AgentVersion; got != now.AgentVersion {
		t.Errorf("unknown agent version: got %v, want the observed one", got)
	}
}

// TestOverriddenIsNoDiff checks that effective has the value that a drop-in sets, and that no apply is planned for it.
func TestOverriddenIsNoDiff(t *testing.T) {
	d := clustertest.ThreeNodes()
	d.FailoverMode = options.SideDisk
	want, _ := d.NodeSpec("an id", "a", clustertest.Machines(d))
	st := agentapi.Status{Spec: want, Side: &agentapi.StoreStatus{Path: want.SideDisk.Path}, Stores: []agentapi.StoreStatus{{Backend: "wal"}},
		Engine: agentapi.Engine{State: agentapi.EngineRunning,
			Overridden: []agentapi.Override{{Attribute: "wal_failover.mode", Actual: "disabled", Wanted: "side-disk", File: "/etc/extra.hcl"}}}}
	now := Observed(observe.Node{Name: "a", Status: st}, nil, want, Node{})
	if diff := cmp.Diff(Mode{"disabled", []string{}}, now.WALFailover); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(now, Planned(d, "a", now, want)); diff != "" {
		t.Error(diff)
	}
}

// New platform steps replace the previous ones and come first. The agent's operations are kept.
func TestPendingOfANode(t *testing.T) {
	n := Node{Pending: []string{"gce: stop machine x", "disks: grow the ext4 of /dev/sdb from 10G to 12G"}}
	want := []string{"gce: start machine orders-b", "disks: grow the ext4 of /dev/sdb from 10G to 12G"}
	if diff := cmp.Diff(want, n.WithPlatformSteps([]string{"gce: start machine orders-b"}).Pending); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	if n.Pending[0] != "gce: stop machine x" {
		t.Error("with modified the original slice")
	}
}

// TestEffectiveHidesNothing checks that drift in any spec attribute appears in "effective", either as its own attribute
// or in spec_differences.
func TestEffectiveHidesNothing(t *testing.T) {
	d := clustertest.ThreeNodes()
	want, _ := d.NodeSpec("an id", "a", clustertest.Machines(d))
	all := agentapi.Diff(nil, want)
	var hidden []string
	for _, c := range all {
		if !slices.ContainsFunc(differences(&agentapi.Spec{}, want), func(line string) bool {
			return len(line) > len(c.Attribute) && line[:len(c.Attribute)+1] == c.Attribute+":"
		}) {
			hidden = append(hidden, c.Attribute)
		}
	}
	// These are attributes of effective. false → false is not a difference.
	shown := []string{"raft_logstore.backend", "raft_logstore.boltdb.no_freelist_sync", "raft_logstore.disable_log_cache",
		"raft_logstore.verification.enabled", "raft_logstore.verification.interval", "raft_logstore.wal.segment_size_mb",
		"server.leave_on_terminate", "server.rejoin_after_leave", "server.skip_leave_on_interrupt", "wal_failover.mode"}
	if diff := cmp.Diff(shown, hidden); diff != "" {
		t.Error(diff)
	}
}
