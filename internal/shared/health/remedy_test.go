// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"regexp"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// Only one other server reports whether the cluster has host agents.
func TestAdviceFitsTheDeployment(t *testing.T) {
	report := func(name string, hash api.StateHash) *api.NodeStores {
		p := api.Partition{Name: DefaultPartition, State: "Follower", StateHash: &hash}
		return &api.NodeStores{Node: name, Stores: []api.Store{{ID: "store", Partitions: []api.Partition{p}}}}
	}
	needsAgent := regexp.MustCompile(`(?i)\bapply\b|host agent|replace_store`)
	for kind, node := range map[Kind]Node{
		Unreachable:        {Engine: Unknown},
		EngineUnresponsive: {Engine: Unresponsive},
		EngineStopped:      {Engine: Stopped},
		EngineExited:       {Engine: Exited},
		Quarantined:        {Engine: Running, Report: report("b", api.StateHash{Quarantined: true})},
		LostWrites:         {Engine: Running, Report: report("b", api.StateHash{Quarantined: true, LostWrites: []api.LostWrites{{Server: "b"}}})},
	} {
		for _, hasAgent := range []bool{false, true} {
			other := Node{Name: "a", Engine: Running, Report: report("a", api.StateHash{})}
			node.Name, other.Report.HostAgent = "b", hasAgent
			remedy := ""
			for _, f := range Judge([]Node{other, node}, time.Now()).Findings {
				if f.Kind == kind {
					remedy = f.Remedy
				}
			}
			if remedy == "" || needsAgent.MatchString(remedy) != hasAgent {
				t.Errorf("%s, with an agent %t: the remedy is %q", kind, hasAgent, remedy)
			}
		}
	}
}
