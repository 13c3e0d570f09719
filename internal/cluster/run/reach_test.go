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

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// failing is a platform that cannot provide some machines.
type failing struct {
	*clustertest.Platform
	nodes    string
	cause    error
	timeouts int
}

func (p *failing) Ensure(_ context.Context, c platform.Cluster, _ func(string)) (map[string]platform.Machine, error) {
	var errs []error
	machines := map[string]platform.Machine{}
	for _, n := range c.Active() {
		machines[n.Name] = p.Machines[n.Name]
		if strings.Contains(p.nodes, n.Name) {
			p.timeouts++
			errs = append(errs, platform.NodeError{Node: n.Name, Err: p.cause})
		}
	}
	return machines, errors.Join(errs...)
}

// This fails if maySkip always returns the same.
func TestSkippedNodes(t *testing.T) {
	for name, tc := range map[string]struct {
		silent, failing, skipped string
		cause                    error
		required                 []string
	}{
		"a dead machine":          {silent: "c", failing: "c", cause: sshhost.ErrUnreachable, skipped: "c"},
		"no capacity":             {silent: "c", failing: "c", cause: platform.ErrUnavailable, skipped: "c"},
		"no quorum":               {silent: "ac", failing: "ac", cause: sshhost.ErrUnreachable},
		"it fails during the run": {failing: "c", cause: sshhost.ErrUnreachable},
		"another host key":        {silent: "c", failing: "c", cause: sshhost.ErrHostKey},
		"a new address":           {silent: "c", failing: "c", cause: sshhost.ErrUnreachable, required: []string{"c"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := clustertest.OnMachines()
				p := &failing{Platform: healthyCluster(d), nodes: tc.failing, cause: tc.cause}
				maps.DeleteFunc(p.Agents, func(name string, _ *clustertest.Agent) bool { return strings.Contains(tc.silent, name) })
				p.Serve(t)
				clustertest.SetNode(&d, "c", func(n *spec.Node) { n.Voter = false }) // a dead server cannot give up its vote
				w := &Apply{Platform: p, Want: d, Required: tc.required, Known: map[string]bool{"a": true, "b": true, "c": true}, Step: t.Logf}
				start := time.Now()
				w.survey(t.Context())
				err := w.provide(t.Context())
				if got := strings.Join(slices.Sorted(maps.Keys(w.Skipped())), ""); got != tc.skipped || (err == nil) != (got != "") {
					t.Fatalf("skipped %q: %v", got, err)
				}
				if err != nil {
					return
				}
				if err := w.specs(t.Context()); err != nil {
					t.Fatal(err)
				}
				if a := p.Agents["a"]; !slices.Equal(a.Put.Servers, a.State.Spec.Servers) {
					t.Errorf("the servers have changed to %v", a.Put.Servers)
				}
				restart := []agentapi.Change{{Attribute: "binary"}}
				p.Agents["b"].Set(func(st *agentapi.Status) { st.Engine.RestartRequired = restart })
				w.Plan = plan.Operations{plan.Restart{Node: "b", Reasons: []string{"binary"}}.Operation()}
				if err := w.restart(t.Context()); err == nil {
					t.Error("a second server was stopped")
				}
				if waited := time.Since(start); p.timeouts != 1 || waited > 0 {
					t.Errorf("the dead machine cost %d timeouts and %v", p.timeouts, waited)
				}
			})
		})
	}
}
