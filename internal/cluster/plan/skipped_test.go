// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// Node c is dead. An edit fails only if it concerns c, whether or not its machine has ever been observed.
func TestOutcome(t *testing.T) {
	for name, tc := range map[string]struct {
		edit  func(*spec.Cluster)
		fails bool
	}{
		"nothing":             {edit: func(*spec.Cluster) {}},
		"a setting":           {edit: func(d *spec.Cluster) { d.Settings["x"] = "y" }},
		"another server":      {edit: func(d *spec.Cluster) { d.Nodes["d"] = d.Nodes["a"] }},
		"another's attribute": {edit: func(d *spec.Cluster) { clustertest.SetNode(d, "a", func(n *spec.Node) { n.Locality = "zone=x" }) }},
		"the log level":       {edit: func(d *spec.Cluster) { d.Log.Level = "debug" }, fails: true},
		"a step":              {edit: func(d *spec.Cluster) { d.Provision = []agentapi.Step{{Name: "s", Retries: 1}} }, fails: true},
	} {
		for _, observed := range []bool{true, false} {
			old, want := clustertest.OnMachines(), clustertest.OnMachines()
			tc.edit(&want)
			var b Baseline
			if observed {
				b.Machines = clustertest.Machines(old)
			}
			f := Outcome(want, For("an id", old, want, b), map[string]error{"c": errors.New("node c: dead")})
			if (len(f.Errors) > 0) != tc.fails || len(f.Errors)+len(f.Warnings) != 1 {
				t.Errorf("%s, observed %t: %+v", name, observed, f)
			}
		}
	}
}

func TestOutcomeReportsOutdatedServerList(t *testing.T) {
	nodes := map[string]spec.Node{"server": {Voter: true}, "client": {Client: true}}
	for name, tc := range map[string]struct {
		tls      *agentapi.TLS
		skipped  string
		reported bool
	}{
		"a server":      {tls: &agentapi.TLS{}, skipped: "server", reported: true},
		"a client node": {tls: &agentapi.TLS{}, skipped: "client"},
		"without TLS":   {skipped: "server"},
	} {
		want := spec.Cluster{Nodes: nodes, TLS: tc.tls}
		f := Outcome(want, nil, map[string]error{tc.skipped: errors.New("dead")})
		if len(f.Warnings) != 1 || strings.Contains(f.Warnings[0].Why, outdatedServerList) != tc.reported {
			t.Errorf("%s: %+v", name, f)
		}
	}
}

// Whichever voters are dead, a live one is removed exactly if the others are a majority while it is stopped.
func TestMayRemove(t *testing.T) {
	for voters := 3; voters <= 7; voters++ {
		for dead := range (voters + 1) / 2 {
			var nodes []Node
			var excused []string
			for i := range voters {
				n := Node{Name: fmt.Sprint("n", i), Voter: true}
				if i >= voters-dead {
					n.Findings = []health.Finding{{Kind: health.Unreachable, Node: n.Name}}
					excused = append(excused, n.Name)
				}
				nodes = append(nodes, n)
			}
			if why := MayRemove(nodes, "n0", excused); (why == "") != (voters-dead-1 > voters/2) {
				t.Errorf("%d of %d are dead: %q", dead, voters, why)
			}
			if dead == 0 {
				continue
			}
			if MayRemove(nodes, "n0", nil) == "" {
				t.Errorf("%d of %d have failed unexpectedly, and another may leave", dead, voters)
			}
			if next := NextToLeave(nodes, append([]string{"n0"}, excused...)); next == "n0" || MayRemove(nodes, next, excused) != "" {
				t.Errorf("%d of %d are dead, and do not leave first", dead, voters)
			}
		}
	}
}

func TestAddressOfLeavingNode(t *testing.T) {
	old, want := clustertest.OnMachines(), clustertest.OnMachines()
	want.Nodes["d"] = want.Nodes["c"]
	want.Location.Machines["d"] = want.Location.Machines["c"]
	delete(want.Nodes, "c")
	if mayLeave(old, want) == nil {
		t.Error("d may take the address of c")
	}
}

func TestClientBatches(t *testing.T) {
	var nodes []Node
	var due []string
	for i := range 50 {
		nodes = append(nodes, Node{Name: fmt.Sprint("w", i), Client: true, StepUnfinished: i == 7})
		due = append(due, nodes[i].Name)
	}
	if first := NextToProvision(nodes, due, 10); !slices.Equal(first, []string{"w7"}) {
		t.Errorf("the node with the failed step is not tried alone: %v", first)
	}
	var sizes []int
	for len(due) > 0 {
		batch := NextToProvision(nodes, due, len(nodes)-len(due))
		due = slices.DeleteFunc(due, func(name string) bool { return slices.Contains(batch, name) })
		sizes = append(sizes, len(batch))
	}
	if !slices.Equal(sizes, []int{1, 2, 4, 8, 16, 16, 3}) {
		t.Errorf("batches of %v", sizes)
	}
}
