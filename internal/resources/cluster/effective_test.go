// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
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
		differ  func(*effectiveNode) // turns the planned state into the expected observation
	}{
		"no drift": {},
		"an engine that was stopped": {
			change: func(s *agentapi.Status) { s.Engine.State = agentapi.EngineStopped },
			differ: func(e *effectiveNode) { e.Engine = "stopped" },
		},
		"drift with its own attribute": {
			change: func(s *agentapi.Status) {
				s.Spec.RaftLogStore.Verification.Interval = "60s"
				s.Spec.WALFailover.Mode = spec.SideDisk
			},
			differ: func(e *effectiveNode) {
				e.RaftLogStore.Verification.Interval = "60s"
				e.WALFailover = effectiveMode{spec.SideDisk, []string{"/n/b/side"}}
			},
		},
		"a moved side disk": {
			mode: spec.SideDisk,
			change: func(s *agentapi.Status) {
				s.Spec.SideDisk.Path, s.Side.Path = "/elsewhere", "/elsewhere"
			},
			differ: func(e *effectiveNode) {
				e.WALFailover.Sides, e.SideDisk = []string{"/elsewhere"}, new(storeOf(agentapi.StoreStatus{Path: "/elsewhere", Device: "/dev/sideb", SizeBytes: 1}))
				e.SpecDifferences = []string{"side_disk.path: /elsewhere → /n/b/side"}
			},
		},
		"a transient failover is not drift": {
			mode: spec.SideDisk,
			change: func(s *agentapi.Status) {
				s.Engine.Stores = &api.NodeStores{Stores: []api.Store{{Path: s.Stores[0].Path, EffectiveBackend: "wal",
					Failover: api.Failover{Mode: spec.SideDisk, Active: agentapi.Secondary, SwitchCount: 1, Sides: []api.Side{{Path: "/n/b/side", Armed: true}}}}}}
				s.Problems = []agentapi.Problem{{What: "a disk hangs"}}
			},
		},
		"an enlarged disk": {
			pending: observe.Pending{"b": {Operations: []agentapi.Operation{{Part: "disks", Text: "grow the ext4 of /dev/sdb from 10G to 12G"}}}},
			differ: func(e *effectiveNode) {
				e.Pending = []string{"disks: grow the ext4 of /dev/sdb from 10G to 12G"}
			},
		},
		"drift without its own attribute": {
			change: func(s *agentapi.Status) {
				s.Spec.Log.Level, s.Spec.Ports.HTTP, s.Spec.SideDisk = "trace", 8501, nil
			},
			differ: func(e *effectiveNode) {
				e.SpecDifferences = []string{"log.level: trace → info", "ports.http: 8501 → 8500",
					"side_disk.device: (nothing) → /dev/sideb", "side_disk.path: (nothing) → /n/b/side"}
			},
		},
		"a spec that was never sent": {
			change: func(s *agentapi.Status) { s.Spec, s.Stores, s.Engine.State = nil, nil, agentapi.EngineNone },
			differ: func(e *effectiveNode) {
				e.Engine, e.SpecDifferences, e.Stores = "none", []string{"the agent has no spec"}, []effectiveStore{}
				e.RaftLogStore, e.WALFailover = effectiveLog{}, effectiveMode{Sides: []string{}}
			},
		},
		"an engine that needs a restart": {
			change: func(s *agentapi.Status) {
				s.Engine.RestartRequired = []agentapi.Change{{Attribute: "raft_logstore.verification.interval", From: "60s", To: "5m"}}
			},
			differ: func(e *effectiveNode) {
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
			expected := planned(d, "b", observed(observe.Node{Name: "b", Status: clustertest.ConvergedStatus(t, d, "b")}, nil, want, effectiveNode{}), want)
			if tc.change != nil {
				tc.change(&st)
			}
			got := observed(observe.Node{Name: "b", Status: st}, tc.pending, want, effectiveNode{})
			if tc.differ != nil {
				tc.differ(&expected)
			}
			if diff := cmp.Diff(expected, got); diff != "" {
				t.Error(diff)
			}
			// An apply reports a shortfall exactly when the node differs from the plan.
			short := observation{effective: map[string]effectiveNode{"a": asWanted(d)["a"], "b": got, "c": asWanted(d)["c"]}, specs: clustertest.Specs(d)}.shortfalls(d)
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
	last := asWanted(d)["a"]
	last.SpecDifferences = []string{"log.level: trace → info"}

	got := observed(silent, nil, nil, last)
	want := last
	want.Agent = agentUnreachable
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	p := planned(d, "a", got, clustertest.Specs(d)["a"])
	if p.Agent != agentRunning || p.Engine != agentapi.EngineRunning || !p.AgentVersion.IsUnknown() || len(p.SpecDifferences) > 0 {
		t.Errorf("planned: %+v", p)
	}

	if got := observed(silent, nil, nil, effectiveNode{}); got.Engine != engineUnknown || got.Stores == nil || got.SpecDifferences == nil || got.RestartRequired == nil || got.Pending == nil {
		t.Errorf("node that was never observed: %+v", got)
	}
}

// TestPendingDisks checks that pending disk operations make the planned devices and sizes unknown, and that the apply
// fills them in. Other pending operations leave them known.
func TestPendingDisks(t *testing.T) {
	d := clustertest.ThreeNodes()
	now := asWanted(d)["a"]
	now.Pending = []string{"services: write the unit holdfast-engine.service"}
	p := planned(d, "a", now, clustertest.Specs(d)["a"])
	if len(p.Pending) != 0 || p.Stores[0] != now.Stores[0] || *p.SideDisk != *now.SideDisk {
		t.Errorf("planned: %+v", p)
	}
	now.Pending = append(now.Pending, "disks: grow the ext4 of /dev/sdb from 10G to 12G")
	p = planned(d, "a", now, clustertest.Specs(d)["a"])
	for _, s := range append(slices.Clone(p.Stores), *p.SideDisk) {
		if !s.SizeBytes.IsUnknown() || !s.Device.IsUnknown() || s.Path == "" {
			t.Errorf("planned: %+v", s)
		}
	}
	after := asWanted(d)["a"]
	after.Stores = []effectiveStore{onDisk(after.Stores[0].Path, "/dev/sdc", 12)}
	if got := effectiveAfterApply(after, p); got.Stores[0] != after.Stores[0] || *got.SideDisk != *after.SideDisk {
		t.Errorf("after the apply: %+v", got)
	}
	// A node that does not report its pending operations keeps the previous ones.
	if got := observed(observe.Node{Name: "a", Status: clustertest.ConvergedStatus(t, d, "a")}, observe.Pending{}, clustertest.Specs(d)["a"], now); len(got.Pending) != 2 {
		t.Errorf("node that reports no pending operations: %v", got.Pending)
	}
}

func onDisk(path, device string, size int64) effectiveStore {
	return storeOf(agentapi.StoreStatus{Path: path, Device: device, SizeBytes: size})
}

// TestEffectiveAfterApply checks that an apply returns the planned values of informational attributes.
func TestEffectiveAfterApply(t *testing.T) {
	planned := effectiveNode{AgentVersion: types.StringValue("1"), Stores: []effectiveStore{onDisk("/s", "/dev/loop1", 1)}}
	now := effectiveNode{AgentVersion: types.StringValue("2"), Engine: "running", Stores: []effectiveStore{onDisk("/s", "/dev/loop7", 2)}}
	if diff := cmp.Diff(effectiveNode{AgentVersion: planned.AgentVersion, Engine: "running", Stores: planned.Stores}, effectiveAfterApply(now, planned)); diff != "" {
		t.Error(diff)
	}
	planned.AgentVersion = types.StringUnknown()
	if got := effectiveAfterApply(now, planned).AgentVersion; got != now.AgentVersion {
		t.Errorf("unknown agent version: got %v, want the observed one", got)
	}
}

// TestOverriddenIsNoDiff checks that effective has the value that a drop-in sets, and that no apply is planned for it.
func TestOverriddenIsNoDiff(t *testing.T) {
	d := clustertest.ThreeNodes()
	d.FailoverMode = agentapi.SideDiskMode
	want, _ := d.NodeSpec("an id", "a", clustertest.Machines(d))
	st := agentapi.Status{Spec: want, Side: &agentapi.StoreStatus{Path: want.SideDisk.Path}, Stores: []agentapi.StoreStatus{{Backend: "wal"}},
		Engine: agentapi.Engine{State: agentapi.EngineRunning,
			Overridden: []agentapi.Override{{Attribute: "wal_failover.mode", Actual: "disabled", Wanted: "side-disk", File: "/etc/extra.hcl"}}}}
	now := observed(observe.Node{Name: "a", Status: st}, nil, want, effectiveNode{})
	if diff := cmp.Diff(effectiveMode{"disabled", []string{}}, now.WALFailover); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(now, planned(d, "a", now, want)); diff != "" {
		t.Error(diff)
	}
}
