// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// TestWaitsForIdleAgents checks that certificates are not touched while an agent is still busy with an earlier apply's request,
// and that the platform learns which nodes hold data.
func TestWaitsForIdleAgents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := clustertest.OnMachines()
		rest := agentapi.Status{Engine: agentapi.Engine{State: agentapi.EngineRunning}}
		b := &clustertest.Agent{State: agentapi.Status{Converging: &agentapi.Converging{Since: time.Now()}}}
		p := &clustertest.Platform{Machines: clustertest.Machines(d), Agents: map[string]*clustertest.Agent{"a": {State: rest}, "b": b, "c": {State: rest}}}
		p.Serve(t)
		w := &Apply{Platform: p, Want: d, ID: "an id", Known: map[string]bool{"a": true, "b": true}, Step: func(string, ...any) {}}
		bound, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := w.Converge(bound); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "node b: the agent is busy") {
			t.Errorf("got %v", err)
		}
		for name, a := range p.Agents {
			if a.PKIRequests > 0 {
				t.Errorf("node %s got a request for its certificates", name)
			}
		}
		b.Set(func(s *agentapi.Status) { s.Converging = nil })
		if err := w.Converge(t.Context()); err == nil || !strings.Contains(err.Error(), "no certificates here") {
			t.Errorf("got %v", err)
		}
		known := map[string]bool{}
		for _, n := range p.Requested.Nodes {
			known[n.Name] = n.Known
		}
		if diff := cmp.Diff(map[string]bool{"a": true, "b": true, "c": false}, known); diff != "" {
			t.Error(diff)
		}
	})
}

// TestAdopted checks that a configuration that adopts a cluster is compared with the agents' specs, before any machine
// is changed and before any spec is sent.
func TestAdopted(t *testing.T) {
	for name, tc := range map[string]struct {
		silent []string
		plan   plan.Operations
		change func(*spec.Cluster)
		want   []string // fields of the expected refusals
	}{
		"nothing":             {change: func(*spec.Cluster) {}},
		"one is unreachable":  {silent: []string{"b"}, change: func(*spec.Cluster) {}},
		"all are unreachable": {silent: []string{"a", "b", "c"}, change: func(d *spec.Cluster) { delete(d.Nodes, "c") }}, // checked again later
		"allowed changes": {change: func(d *spec.Cluster) {
			d.Location.Machines["a"] = spec.Machine{User: "root", Address: "a.example.com", ClusterAddress: "127.0.9.1"}
			d.SideDiskGB = 100
		}},
		"another failover mode": {change: func(d *spec.Cluster) { d.FailoverMode = options.SideDisk }, want: []string{"wal_failover.mode"}},
		"a resumed cluster":     {plan: plan.Operations{plan.Reconnects("a")}, change: func(d *spec.Cluster) { d.FailoverMode = options.SideDisk }},
		"another node": {silent: []string{"d"}, change: func(d *spec.Cluster) {
			d.Nodes["d"] = d.Nodes["a"]
			d.Location.Machines["d"] = spec.Machine{User: "ops", Address: "127.0.9.4"}
		}, want: []string{"nodes"}},
		"another machine": {change: func(d *spec.Cluster) {
			d.Location.Machines["a"] = spec.Machine{User: "ops", Address: "127.0.9.9"}
		}, want: []string{"nodes.a.cluster_address"}},
		"another file system": {change: func(d *spec.Cluster) { d.Stores[0].FileSystem = spec.XFS }, want: []string{"stores.0.filesystem"}},
		"another backend":     {change: func(d *spec.Cluster) { clustertest.SetBackend(d, "boltdb") }, want: []string{"raft_logstore.backend"}},
		"no vote":             {change: func(d *spec.Cluster) { clustertest.SetNode(d, "c", func(n *spec.Node) { n.Voter = false }) }, want: []string{"nodes"}},
	} {
		t.Run(name, func(t *testing.T) {
			was := clustertest.OnMachines()
			there := clustertest.WithAgentDisks(was)
			p := &clustertest.Platform{Machines: there, Agents: map[string]*clustertest.Agent{}}
			for _, n := range was.Names() {
				was.Location.Machines[n] = spec.Machine{User: "ops", Address: there[n].Address}
				if !slices.Contains(tc.silent, n) {
					p.Agents[n] = &clustertest.Agent{State: clustertest.ConvergedStatus(t, was, n)}
					p.Agents[n].State.Spec = was.NodeSpecs("an id", there)[n]
				}
			}
			p.Serve(t)
			want := clustertest.OnMachines()
			want.Location.Machines = maps.Clone(was.Location.Machines)
			tc.change(&want)
			all, err := CheckAdoption(t.Context(), p, want, tc.plan != nil)
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, p := range all {
				got = append(got, p.Field)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("%s\n%v", diff, all)
			}
			w := &Apply{Platform: p, Want: want, ID: "an id", Adopted: true, Plan: tc.plan, Step: func(string, ...any) {}}
			if err := w.recheckAdoption(t.Context()); (err != nil) != (len(tc.want) > 0) {
				t.Errorf("got %v", err)
			}
		})
	}
}

// TestNewID checks that the ID of a cluster left by an interrupted apply is reused, but never that of a
// cluster with another name.
func TestNewID(t *testing.T) {
	d := clustertest.ThreeNodes()
	for name, tc := range map[string]struct {
		place *clustertest.Platform
		id    string // "" for a new one
		what  string
	}{
		"a free location":     {place: &clustertest.Platform{}},
		"its own":             {place: &clustertest.Platform{Name: "orders", ID: "an id", Exists: true}, id: "an id"},
		"another's":           {place: &clustertest.Platform{Name: "carts", ID: "an id", Exists: true}, what: "The location belongs to another cluster"},
		"partially destroyed": {place: &clustertest.Platform{Name: "orders", ID: "an id"}},
	} {
		t.Run(name, func(t *testing.T) {
			id, adopted, p := NewID(t.Context(), tc.place, d)
			if adopted != (tc.id != "") {
				t.Errorf("adopted: %t", adopted)
			}
			if p == nil {
				p = &problem.Error{}
			}
			if p.What != tc.what {
				t.Fatalf("%v", p)
			}
			if tc.what == "" && (id == "" || tc.id != "" && id != tc.id || tc.id == "" && id == "an id") {
				t.Errorf("the id is %q", id)
			}
		})
	}
}
