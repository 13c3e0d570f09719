// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package observe

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// TestHealth checks how an agent's report about non-voter b becomes findings.
func TestHealth(t *testing.T) {
	const log = "pid 7 exited with code 1 after 50ms; last lines of its log:\n12:00 [INFO] follower\nError: the engine failed: "
	spec := &agentapi.Spec{Servers: []agentapi.Server{{Name: "a", Voter: true}, {Name: "b"}}}
	running := func(state string) agentapi.Engine {
		return agentapi.Engine{State: agentapi.EngineRunning, LastExit: log + "an earlier error",
			Stores: &api.NodeStores{Stores: []api.Store{{Partitions: []api.Partition{{Name: "default", State: state, Leader: "a"}}}}}}
	}
	failed := func(lastExit string) agentapi.Engine {
		return agentapi.Engine{State: agentapi.EngineFailed, LastExit: lastExit}
	}
	for name, tc := range map[string]struct {
		b    *Node // nil: its machine does not exist
		want []string
	}{
		"running again":  {b: &Node{Status: agentapi.Status{Engine: running("Follower")}}},
		"no machine":     {want: []string{"critical node b: the node could not be observed: its machine does not exist"}},
		"no agent":       {&Node{Err: errors.New("timeout")}, []string{"critical node b: the node could not be observed: timeout"}},
		"never started":  {&Node{Status: agentapi.Status{Engine: failed("")}}, []string{"critical node b: the engine is not running"}},
		"killed":         {&Node{Status: agentapi.Status{Engine: failed("pid 7 was killed")}}, []string{"critical node b: the engine does not stay up: pid 7 was killed"}},
		"its last error": {&Node{Status: agentapi.Status{Engine: failed(log + "no space\nSee the log above.")}}, []string{"critical node b: the engine does not stay up: the engine failed: no space"}},
		"converging": {&Node{Status: agentapi.Status{Engine: failed("killed"), Converging: &agentapi.Converging{}, Problems: []agentapi.Problem{{What: "no disk"}}}},
			[]string{"critical node b: the engine is not running"}},
		"problems of the host": {&Node{Status: agentapi.Status{Engine: running("Follower"), Problems: []agentapi.Problem{
			{What: "slow side disk", Beside: true}, {What: "the CA expires", Beside: true, Kind: "certificate"}, {What: "a step failed"}}}},
			[]string{"warning node b: the CA expires", "warning node b: a step failed", "notice node b: slow side disk"}},
		"an I/O timeout": {&Node{Status: agentapi.Status{Engine: running("Follower"), Problems: []agentapi.Problem{{What: "too short", Beside: true, Kind: "io_timeout"}}}},
			[]string{"warning node b: too short"}},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := Nodes{"a": {Name: "a", Status: agentapi.Status{Spec: spec, Engine: running("Leader")}}}
			if tc.b != nil {
				tc.b.Name = "b"
				nodes["b"] = *tc.b
			}
			var got []string
			for _, f := range nodes.WithMissing(true).Health().Findings {
				got = append(got, string(f.Severity)+" "+f.Problem())
				if f.BlocksStop("a") {
					t.Errorf("a non-voter blocks a restart: %v", f)
				}
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
		})
	}
}
