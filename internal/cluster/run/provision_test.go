// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// following returns the engine of a node that knows the given leader.
func following(name, leader string) agentapi.Engine {
	p := api.Partition{Name: "default", State: "Follower", Leader: leader}
	if name == leader {
		p.State = "Leader"
	}
	return agentapi.Engine{State: agentapi.EngineRunning, Leader: leader, Stores: &api.NodeStores{Stores: []api.Store{{Partitions: []api.Partition{p}}}}}
}

// healthyCluster returns a platform on which d runs, with node a as the leader.
func healthyCluster(d spec.Cluster) *clustertest.Platform {
	p := &clustertest.Platform{Machines: clustertest.Machines(d), Agents: map[string]*clustertest.Agent{}}
	for name, s := range clustertest.Specs(d) {
		p.Agents[name] = &clustertest.Agent{State: agentapi.Status{Spec: s, Engine: following(name, "a")}}
	}
	return p
}

// stepFault is what is wrong with a provisioning step.
type stepFault struct {
	clientsOnly, fails, cutsOff bool
}

// A faulty step reaches one node, however often it is applied, and its correction reaches all. This fails if newRollout
// treats every node as harmless, and without soakTime.
func TestFaultyStep(t *testing.T) {
	for bits := 2; bits < 8; bits++ {
		fault := stepFault{clientsOnly: bits&1 != 0, fails: bits&2 != 0, cutsOff: bits&4 != 0}
		if testing.Short() && fault.fails == fault.cutsOff {
			continue
		}
		t.Run(fmt.Sprintf("%+v", fault), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testFaultyStep(t, fault) })
		})
	}
}

func testFaultyStep(t *testing.T, fault stepFault) {
	d := clustertest.OnMachines()
	clustertest.SetNode(&d, "c", func(n *spec.Node) { n.Voter = false })
	d.Nodes["w1"] = spec.Node{Client: true}
	d.Nodes["w2"] = spec.Node{Client: true}
	p := healthyCluster(d)
	d.Provision = []agentapi.Step{{Name: "s"}}
	var mu sync.Mutex // guards reached
	var reached []string
	var approved plan.Operations
	edit := func(fault stepFault) {
		reached = nil
		for name, a := range p.Agents {
			if fault.clientsOnly && !d.Nodes[name].Client {
				continue
			}
			approved = append(approved, plan.Provisions(name))
			a.Due = []agentapi.Operation{{Part: agentapi.PartProvision, Field: "provision.s", Text: "run step s"}}
			a.OnSpec = func(*agentapi.Spec) {
				mu.Lock()
				defer mu.Unlock()
				reached = append(reached, name)
				if !fault.fails {
					a.Set(func(*agentapi.Status) { a.Due = nil })
				}
				engine := following(name, "a")
				if fault.cutsOff {
					engine = following(name, "")
				}
				time.AfterFunc(time.Second, func() { a.Set(func(st *agentapi.Status) { st.Engine = engine }) })
			}
		}
	}
	apply := func(ops plan.Operations, timeout time.Duration) error {
		time.Sleep(2 * time.Second) // the previous steps take effect
		w := &Apply{Platform: p, Want: d, Plan: ops, made: p.Machines, Step: func(string, ...any) {}}
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		return w.specs(ctx)
	}
	edit(fault)
	p.Serve(t)
	if err := apply(nil, time.Minute); err == nil || len(reached) > 0 {
		t.Fatalf("without approval, the step ran on %v: %v", reached, err)
	}
	for range 2 {
		if err := apply(approved, 4*soakTime); err == nil || len(slices.Compact(slices.Clone(reached))) != 1 {
			t.Fatalf("the step ran on %v: %v", reached, err)
		}
	}
	edit(stepFault{})
	if err := apply(approved, time.Minute); err != nil || !slices.Equal(reached, []string{"c", "b", "a", "w1", "w2"}) {
		t.Errorf("the corrected step ran on %v: %v", reached, err)
	}
}
