// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// replacing is a platform that replaces machines. A new machine's agent has no spec, and its engine starts some time
// after it receives one.
type replacing struct {
	*clustertest.Platform
	left []string // nodes that have yet to be replaced
	did  []string
	mu   sync.Mutex // for concurrent stops
}

func (p *replacing) Stops(context.Context, platform.Cluster, func(string)) ([]platform.Stop, error) {
	var all []platform.Stop
	for _, n := range p.left {
		all = append(all, platform.Stop{Node: n, Address: "10.0.0.9", Changes: []string{"delete machine", "create machine"}})
	}
	return all, nil
}

func (p *replacing) Stop(_ context.Context, _ platform.Cluster, node string, _ func(string)) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.did = append(p.did, "stop "+node)
	p.left = slices.DeleteFunc(p.left, func(n string) bool { return n == node })
	p.Agents[node].Set(func(s *agentapi.Status) { s.Spec, s.Engine = nil, agentapi.Engine{State: agentapi.EngineNone} })
	return nil
}

func (p *replacing) Ensure(ctx context.Context, c platform.Cluster, progress func(string)) (map[string]platform.Machine, error) {
	var names []string
	for _, n := range c.Nodes {
		names = append(names, n.Name)
	}
	p.did = append(p.did, "ensure "+strings.Join(names, ""))
	return p.Platform.Ensure(ctx, c, progress)
}

// TestStops checks that machines are replaced one at a time. Each node must recover before the next is stopped, and a
// node that does not recover aborts the apply.
func TestStops(t *testing.T) {
	for name, tc := range map[string]struct {
		back time.Duration // time from receiving the spec until the engine runs
		did  []string
		err  string
		// approved has a letter for each node that the plan stops.
		approved string
	}{
		"each is back":           {approved: "ab", back: 20 * time.Second, did: []string{"ensure bc", "stop a", "ensure ac", "stop b", "ensure abc"}},
		"one does not come back": {approved: "ab", back: time.Hour, did: []string{"ensure bc", "stop a", "ensure ac"}, err: "node b: gce: delete machine; create machine: its precondition is not met: node a: the engine is not running"},
		"one is not approved":    {approved: "a", err: plan.StaleSummary},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := clustertest.OnMachines()
				d.TLS = nil
				p := &replacing{Platform: &clustertest.Platform{Machines: clustertest.Machines(d), Agents: map[string]*clustertest.Agent{}}, left: []string{"a", "b"}}
				runs := func(name string) agentapi.Engine {
					role := "Follower"
					if name == "c" {
						role = "Leader"
					}
					return agentapi.Engine{State: agentapi.EngineRunning, Stores: &api.NodeStores{Stores: []api.Store{{Partitions: []api.Partition{{Name: "default", State: role, Leader: "c"}}}}}}
				}
				for _, n := range d.Names() {
					a := &clustertest.Agent{State: agentapi.Status{Spec: &agentapi.Spec{}, Engine: runs(n)}}
					a.OnSpec = func(s *agentapi.Spec) {
						a.Set(func(st *agentapi.Status) { st.Spec = s })
						time.AfterFunc(tc.back, func() { a.Set(func(st *agentapi.Status) { st.Engine = runs(n) }) })
					}
					p.Agents[n] = a
				}
				p.Serve(t)
				w := &Apply{Platform: p, Want: d, ID: "an id", Step: func(string, ...any) {}}
				for _, n := range strings.Split(tc.approved, "") {
					w.Plan = append(w.Plan, plan.StopOperation(platform.Stop{Node: n}))
				}
				_, err := w.machines(t.Context())
				if got := fmt.Sprint(err); (err != nil) != (tc.err != "") || err != nil && !strings.HasPrefix(got, tc.err) {
					t.Errorf("got %s", got)
				}
				if diff := cmp.Diff(tc.did, p.did); diff != "" {
					t.Error(diff)
				}
				if s := p.Agents["a"].Put; len(tc.did) > 2 && (s == nil || len(s.Servers) != 3) {
					t.Errorf("the new machine got %+v", s)
				}
			})
		})
	}
}

func TestNextStop(t *testing.T) {
	for name, tc := range map[string]struct {
		wereDown     []string
		isDown, want string
	}{
		"all are up":              {want: "a"},
		"one has returned":        {wereDown: []string{"b"}, want: "b"},
		"one of two has returned": {wereDown: []string{"b", "c"}, isDown: "c", want: "c"},
	} {
		t.Run(name, func(t *testing.T) {
			p := &clustertest.Platform{Agents: map[string]*clustertest.Agent{"a": {}, "b": {}, "c": {}}}
			delete(p.Agents, tc.isDown)
			p.Serve(t)
			w := &Apply{Platform: p, Want: clustertest.OnMachines(), Step: t.Logf}
			w.members.silent = tc.wereDown
			got := w.nextStop(t.Context(), []platform.Stop{{Node: "a"}, {Node: "b"}, {Node: "c"}})
			if got.Node != tc.want {
				t.Errorf("node %s stops first, want %s", got.Node, tc.want)
			}
		})
	}
}

// TestClientStops checks that the batches double, and that a client node that does not return stops the rollout.
func TestClientStops(t *testing.T) {
	for broken, want := range map[string][]string{
		"":  {"ensure uvwxyz", "ensure twxyz", "ensure tuv", "ensure tuvwxyz"},
		"t": {"ensure uvwxyz", "ensure twxyz"},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := spec.Cluster{Nodes: map[string]spec.Node{}}
			p := &replacing{Platform: &clustertest.Platform{Agents: map[string]*clustertest.Agent{}}, left: strings.Split("tuvwxyz", "")}
			w := &Apply{Platform: p, Want: d, Step: t.Logf}
			serving := agentapi.Status{Spec: &agentapi.Spec{}, Engine: agentapi.Engine{State: agentapi.EngineRunning, Leader: "a"}}
			for _, name := range p.left {
				d.Nodes[name] = spec.Node{Client: true}
				w.Plan = append(w.Plan, plan.StopOperation(platform.Stop{Node: name}))
				a := &clustertest.Agent{State: serving}
				if name != broken {
					a.OnSpec = func(*agentapi.Spec) { a.Set(func(st *agentapi.Status) { *st = serving }) }
				}
				p.Agents[name] = a
			}
			p.Machines = clustertest.Machines(d)
			p.Serve(t)
			if _, err := w.machines(t.Context()); (err != nil) != (broken != "") {
				t.Errorf("with the broken node %q: got %v", broken, err)
			}
			rounds := slices.DeleteFunc(p.did, func(s string) bool { return strings.HasPrefix(s, "stop") })
			if diff := cmp.Diff(want, rounds); diff != "" {
				t.Error(diff)
			}
		})
	}
}
