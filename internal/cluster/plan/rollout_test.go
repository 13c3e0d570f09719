// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

func TestCheckRestarts(t *testing.T) {
	want := clustertest.ThreeNodes()
	want.Nodes["web"] = spec.Node{Client: true}
	for name, tc := range map[string]struct {
		op      Operation
		refused bool
	}{
		"a restart":             {Restart{Node: "a"}.Operation(), true},
		"a conversion":          {Restart{Node: "a", Convert: "wal"}.Operation(), true},
		"a hung engine":         {RestartsHung("a"), true},
		"a reboot":              {reboots("a"), true},
		"a new machine":         {Operation{Kind: KindPlatform, Node: "a", Effect: EffectReplace}, true},
		"a client node":         {Restart{Node: "web"}.Operation(), false},
		"a stopped engine":      {StartsEngine("a"), false},
		"an agent that is down": {Reconnects("a"), false},
		"a new server":          {Creates(want, "a"), false},
		"a setting":             {Sets("acl.enabled", "false", "true"), false},
	} {
		for _, want.ForbidRestarts = range []bool{false, true} {
			if got := CheckRestarts(want, Operations{tc.op}); (got != nil) != (tc.refused && want.ForbidRestarts) {
				t.Errorf("%s, forbidden %t: got %v", name, want.ForbidRestarts, got)
			}
		}
	}
}

func TestPlanRefusesRestarts(t *testing.T) {
	for unknown, refused := range map[string]bool{"settings": true, "rollout": false, "rollout.allow_restarts": false} {
		u := Update{Old: clustertest.ThreeNodes(), Want: clustertest.ThreeNodes(), Unknown: spec.Unknown{unknown}, Recorded: &Baseline{LevelRaised: true}}
		u.Want.ForbidRestarts = true
		clustertest.SetBackend(&u.Want, "boltdb")
		if got := Compute(u, Observation{}).OnApply.Errors; (len(got) > 0) != refused {
			t.Errorf("%s is unknown: got %v", unknown, got)
		}
	}
}

// afterCanary returns three servers with the backend wal, except for c, which has just been converted. a leads.
func afterCanary(change func(c *agentapi.Status)) observe.Nodes {
	nodes := observe.Nodes{}
	for name, state := range map[string]string{"a": "Leader", "b": "Follower", "c": "Follower"} {
		store := api.Store{Path: "/data", EffectiveBackend: "wal", Partitions: []api.Partition{{Name: "default", State: state, Leader: "a"}}}
		if name == "c" {
			store.EffectiveBackend = "boltdb"
		}
		st := agentapi.Status{Soaking: name == "c", Stores: []agentapi.StoreStatus{{Path: "/data", Backend: store.EffectiveBackend}},
			Engine: agentapi.Engine{State: agentapi.EngineRunning, Stores: &api.NodeStores{Stores: []api.Store{store}}}}
		if name == "c" {
			change(&st)
		}
		nodes[name] = observe.Node{Name: name, Status: st}
	}
	return nodes
}

func withBackend(backend string) spec.Cluster {
	d := clustertest.ThreeNodes()
	clustertest.SetBackend(&d, backend)
	return d
}

func TestSoakingServerRestartsFirst(t *testing.T) {
	nodes := []Node{{Name: "a", Restart: []string{"x"}}, {Name: "c", Voter: true, Leads: 1, Soaking: true, Restart: []string{"x"}}}
	if got := Restarts(nodes); got[0].Node != "c" {
		t.Errorf("got %v", got)
	}
}

// A canary whose engine does not stay up blocks neither the plan of its revert nor the conversion.
func TestRevertOfExitedCanary(t *testing.T) {
	for _, soaking := range []bool{true, false} {
		nodes := afterCanary(func(c *agentapi.Status) {
			c.Soaking, c.Engine = soaking, agentapi.Engine{State: agentapi.EngineFailed, LastExit: "a panic"}
		})
		u := Update{Old: withBackend("boltdb"), Want: withBackend("wal"), Known: map[string]Known{}}
		for name, n := range nodes {
			u.Known[name] = Observed(n.Status)
		}
		if refusal := degraded(u.Old, u.Want, u.withStalls(nodes)); (refusal == nil) != soaking {
			t.Errorf("soaking %t: refused with %v", soaking, refusal)
		}
		var want []Restart
		if soaking {
			want = []Restart{{Node: "c", Log: "boltdb", Convert: "wal"}}
		}
		if diff := cmp.Diff(want, Reverts(u.Want, nodes), cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("soaking %t: %s", soaking, diff)
		}
	}
}

// A failed verification stops a rollout, also without a waiting time and after the server has repaired the file.
func TestFailedVerification(t *testing.T) {
	for failures := range uint64(2) {
		nodes := Nodes(withBackend("boltdb"), afterCanary(func(c *agentapi.Status) {
			c.Engine.Stores.Stores[0].Verification = &api.Verification{LastReport: &api.VerificationReport{}, ReadChecksumFailures: failures, RepairedFailures: failures}
		}))
		c := nodes[slices.IndexFunc(nodes, func(n Node) bool { return n.Name == "c" })]
		for _, why := range []string{c.Unhealthy(), IsConverted(nodes, "c")} {
			if (why == "") != (failures == 0) || (why != "" && !strings.Contains(why, "verification")) {
				t.Errorf("%d failures: %q", failures, why)
			}
		}
	}
}

func TestSoakTime(t *testing.T) {
	want := clustertest.ThreeNodes()
	want.Nodes["web"], want.MinHealthyTime = spec.Node{Client: true}, time.Hour
	ops := Operations{Provisions("a"), reboots("a"), reboots("b"), reboots("web"), StartsEngine("c")}
	if got := ops.SoakTime(want); got != 4*time.Hour {
		t.Errorf("got %v", got)
	}
}
