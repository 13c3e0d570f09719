// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// editsOfB are changes that disturb node b, by the kind of operation that they cause.
var editsOfB = []struct {
	kind  Kind
	apply func(*spec.Node, *spec.Cluster, *Baseline)
}{
	{KindConvert, func(n *spec.Node, _ *spec.Cluster, _ *Baseline) { n.LogStore.Backend = "boltdb" }},
	{KindReplaceStore, func(n *spec.Node, _ *spec.Cluster, _ *Baseline) { n.ReplaceStore = "store-b" }},
	{KindReboot, func(n *spec.Node, _ *spec.Cluster, _ *Baseline) { n.Reboot.Cluster = "1" }},
	{KindUpgrade, func(_ *spec.Node, _ *spec.Cluster, b *Baseline) { b.Binary = "new" }},
	{KindProvision, func(_ *spec.Node, d *spec.Cluster, _ *Baseline) {
		d.Provision = []agentapi.Step{{Name: "greet", Shell: &agentapi.ShellStep{Inline: []string{"true"}}}}
	}},
}

// TestSilentNode plans every combination of those edits behind a load balancer, while the agent of b does not respond.
func TestSilentNode(t *testing.T) {
	for _, observedBefore := range []bool{true, false} {
		for combination := range 1 << len(editsOfB) {
			t.Run(fmt.Sprintf("observed=%t/edits=%05b", observedBefore, combination), func(t *testing.T) {
				ops, kinds := planWithSilentB(t, observedBefore, combination)
				ofB := ops.Where(func(o Operation) bool { return o.Node == "b" })
				for _, kind := range kinds {
					unknowable := kind == KindUpgrade && !observedBefore // the other nodes' upgrades approve it
					if len(ofB.Of(kind)) != 1 && !unknowable {
						t.Errorf("the plan lacks the operation %s on b:\n%s", kind, ops.indented())
					}
				}
				for _, o := range ops {
					mayBeDone := o.Node == "b" && o.Kind != KindSpec && !o.Conditional && !o.destructive()
					if strings.HasSuffix(o.Text, ", if still necessary") != mayBeDone {
						t.Errorf("%q may already be done: %t", o, mayBeDone)
					}
				}
				for _, o := range ofB.Of(KindConvert, KindReplaceStore, KindProvision) {
					if len(Operations{}.Exceeding(Operations{o})) == 0 || !o.requested() {
						t.Errorf("%q needs no approval, or may be skipped without an error", o)
					}
				}
				for _, o := range ofB.Of(KindConvert) {
					if !strings.Contains(o.Text, "after draining it") {
						t.Errorf("%q does not mention the drain", o)
					}
				}
			})
		}
	}
}

// planWithSilentB returns the plan for the edits whose bits are set in combination, and their kinds.
func planWithSilentB(t *testing.T, observedBefore bool, combination int) (ops Operations, kinds []Kind) {
	t.Helper()
	configuration := func() spec.Cluster {
		d := clustertest.OnMachines()
		d.Options.LoadBalancer.HealthPort = 8510
		return d
	}
	old, want := configuration(), configuration()
	b := Baseline{Binary: "old", LevelRaised: true}
	if observedBefore {
		b = b.Next("an id", old, converged(t, old))
	}
	seen := converged(t, old)
	seen.silence("b")
	b = b.Next("an id", old, seen)
	for i, edit := range editsOfB {
		if combination&(1<<i) != 0 {
			clustertest.SetNode(&want, "b", func(n *spec.Node) { edit.apply(n, &want, &b) })
			kinds = append(kinds, edit.kind)
		}
	}
	u := Update{ID: "an id", Old: old, Want: want, Recorded: new(stored(t, b))}
	return u.Operations(Observation{}), kinds
}

func TestSilentNodeWithNewSecrets(t *testing.T) {
	d := clustertest.OnMachines()
	d.Provision = []agentapi.Step{{Name: "login", Only: []string{"b"}, Shell: &agentapi.ShellStep{SecretEnv: map[string]string{"KEY": "key"}}}}
	seen := converged(t, d)
	seen.silence("b")
	b := Baseline{Binary: "old", LevelRaised: true}.Next("an id", d, seen)
	u := Update{ID: "an id", Old: d, Want: d, Recorded: &b, SecretsChanged: true}
	got := u.Operations(Observation{}).Of(KindProvision).Lines()
	want := []string{"node b: run provisioning steps, and check its health, if still necessary"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// A server whose addition has failed has no log. If its agent then stops, the approved plan must stay valid.
func TestSilentNodeWithoutLog(t *testing.T) {
	old, want := clustertest.ThreeNodes(), clustertest.ThreeNodes()
	clustertest.SetNode(&want, "b", func(n *spec.Node) { n.LogStore.Backend = "boltdb" })
	seen := converged(t, old)
	seen.change("b", func(st *agentapi.Status) { *st = agentapi.Status{Agent: st.Agent} })
	planned := Baseline{LevelRaised: true}.Next("an id", old, seen)
	seen.silence("b")
	needed := For("an id", old, want, planned.Next("an id", old, seen))
	if more := For("an id", old, want, planned).Exceeding(needed); len(more) > 0 {
		t.Errorf("the plan is stale because of %v", more)
	}
}
