// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health/healthtest"
)

// TestRestarts parses clusters and prints the order of their restarts, or the reason why a restart may not start or is
// not complete. Each input line describes a node:
//
//	NAME [client] [alone] [leader] [nonvoter] [down] [starting] [applied=N] [commit=N] [hung=STORE] [restart=ATTRIBUTE]…
//
// leader, applied and commit refer to the default partition. With the prefix "p2:" they refer to the partition p2,
// which a node has only if its line mentions it.
//
// Commands: plan; gate node=NAME; after node=NAME; reads node=NAME.
func TestRestarts(t *testing.T) {
	datadriven.RunTest(t, "testdata/restarts", func(t *testing.T, d *datadriven.TestData) string {
		nodes := parseNodes(t, d.Input)
		var name string
		d.MaybeScanArgs(t, "node", &name)
		switch d.Cmd {
		case "plan":
			var b strings.Builder
			for _, s := range Restarts(nodes) {
				fmt.Fprintln(&b, s)
			}
			return orElse(b.String(), "nothing to do\n")
		case "gate":
			return orElse(MayStop(nodes, name), "may begin") + "\n"
		case "reads":
			return orElse(Reads(nodes, name), "no") + "\n"
		case "after":
			return orElse(IsBack(nodes, name), "is back") + "\n"
		}
		d.Fatalf(t, "%s is not known", d.Cmd)
		return ""
	})
}

// TestNodesThatRead checks that Nodes preserves the agent's report of a starting engine and its read time.
func TestNodesThatRead(t *testing.T) {
	st := agentapi.Status{Engine: agentapi.Engine{State: agentapi.EngineStarting}, Stores: []agentapi.StoreStatus{{ReadSeconds: 60}}}
	nodes := Nodes(clustertest.ThreeNodes(), observe.Nodes{"a": {Name: "a", Status: st}})
	if Reads(nodes, "a") == "" || nodes[0].ReadTime != time.Minute {
		t.Errorf("%+v", nodes)
	}
}

func orElse(s, nothing string) string {
	if s == "" {
		return nothing
	}
	return s
}

// parseNodes returns the nodes that the input lines describe.
func parseNodes(t *testing.T, input string) []Node {
	t.Helper()
	d, seen, leaders := spec.Cluster{Nodes: map[string]spec.Node{}}, observe.Nodes{}, map[string]string{}
	for line := range strings.Lines(input) {
		words := strings.Fields(line)
		name, role := words[0], spec.Node{Voter: true}
		stores := []api.Store{{Path: "/data", Partitions: []api.Partition{{Name: "default"}}}}
		st := agentapi.Status{Engine: agentapi.Engine{State: agentapi.EngineRunning, Leader: "known"}}
		for _, word := range words[1:] {
			key, value, _ := strings.Cut(word, "=")
			key, second := strings.CutPrefix(key, "p2:")
			s := &stores[0]
			if second {
				if len(stores) == 1 {
					stores = append(stores, api.Store{Path: "/data2", Partitions: []api.Partition{{Name: "p2"}}})
				}
				s = &stores[1]
			}
			p := &s.Partitions[0]
			number, _ := strconv.ParseUint(value, 10, 64)
			switch key {
			case "leader":
				p.State, leaders[p.Name] = "Leader", name
			case "nonvoter":
				role.Voter = false
			case "client":
				role, st.Spec = spec.Node{Client: true}, &agentapi.Spec{Node: name, Clients: []agentapi.ClientNode{{Name: name}}}
			case "alone":
				st.Engine.Leader, p.State = "", "Candidate"
			case "down":
				st.Engine.State = agentapi.EngineStopped
			case "starting":
				st.Engine.State = agentapi.EngineStarting
			case "applied":
				p.AppliedIndex = number
			case "commit":
				p.CommitIndex = number
			case "hung":
				s.Path, s.Failover.HungNS = value, int64(2*time.Second)
			case "side":
				s.Path, s.Failover.Active = value, api.Secondary
			case "restart":
				st.Engine.RestartRequired = append(st.Engine.RestartRequired, agentapi.Change{Attribute: value, From: "1", To: "2"})
			default:
				t.Fatalf("unknown word %q", word)
			}
		}
		if !role.Client {
			st.Engine.Stores = &api.NodeStores{Stores: healthtest.Judged(stores...)}
		}
		d.Nodes[name], seen[name] = role, observe.Node{Name: name, Status: st}
	}
	for _, n := range seen {
		if report := n.Status.Engine.Stores; report != nil {
			for _, s := range report.Stores {
				if p := &s.Partitions[0]; p.State != "Candidate" {
					p.Leader = leaders[p.Name]
				}
			}
		}
	}
	return Nodes(d, seen)
}
