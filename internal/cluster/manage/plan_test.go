// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package manage

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// unresponsive is a platform whose agents respond, but which cannot list its pending changes.
type unresponsive struct{ clustertest.Platform }

func (*unresponsive) Pending(context.Context, platform.Cluster) (platform.Pending, error) {
	return nil, problem.NoAnswer("the platform timed out")
}

// converged returns a cluster on SSH machines that matches its configuration. The caller serves its agents.
func converged(t *testing.T) (*Cluster, *clustertest.Platform) {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "holdfast")
	if err := os.WriteFile(binary, []byte("a build"), 0o600); err != nil {
		t.Fatal(err)
	}
	want := clustertest.OnMachines()
	at := &clustertest.Platform{Name: want.Name, ID: "an id", Exists: true, Owner: &platform.Ownership{OwnerID: fileOwnerID},
		Machines: clustertest.Machines(want), Agents: map[string]*clustertest.Agent{}}
	for name, m := range at.Machines {
		want.Location.Machines[name] = spec.Machine{User: "ops", Address: m.Address, Port: 22}
		at.Agents[name] = &clustertest.Agent{State: clustertest.ConvergedStatus(t, want, name)}
		at.Agents[name].State.Agent.SHA256 = build.Sum(binary)
	}
	return &Cluster{Want: want, Binary: binary, Open: func(spec.Location) (platform.Platform, error) { return at, nil }}, at
}

func reports(all []problem.Error, text string) bool {
	return slices.ContainsFunc(all, func(p problem.Error) bool { return strings.Contains(p.What+p.Next, text) })
}

// A plan must not look complete if the platform's changes are missing from it.
func TestPlanWarnsOfUnresponsivePlatform(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, at := converged(t)
		at.Serve(t)
		c.Open = func(spec.Location) (platform.Platform, error) { return &unresponsive{*at}, nil }
		p := c.Plan(t.Context())
		if len(p.Errors) > 0 || !slices.ContainsFunc(p.Warnings, func(w problem.Error) bool { return errors.Is(w.Err, problem.ErrNoAnswer) }) {
			t.Errorf("errors: %v\nwarnings: %v", p.Errors, p.Warnings)
		}
	})
}

// fingerprinted is a platform whose blank machines have a fingerprint.
type fingerprinted struct{ *clustertest.Platform }

func (fingerprinted) Fingerprint(context.Context, string) (string, error) { return "0a1b", nil }

// TestPlanForBlankMachine gives node c a blank machine at another address.
func TestPlanForBlankMachine(t *testing.T) {
	for name, tc := range map[string]struct {
		replaceStore string
		formerRuns   bool
		refusal      string
	}{
		"its store is not declared lost": {refusal: `nodes.c.replace_store = "blank-0a1b"`},
		"a repair has left its value":    {replaceStore: "a store's ID", refusal: "not the expected node"},
		"another machine was accepted":   {replaceStore: "blank-2c3d", refusal: "not the expected node"},
		"its store is declared lost":     {replaceStore: "blank-0a1b"},
		"its former machine serves":      {replaceStore: "blank-0a1b", formerRuns: true, refusal: "former machine"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, at := converged(t)
			former, formerAddress := &clustertest.Platform{Agents: map[string]*clustertest.Agent{}}, at.Machines["c"].Address
			if tc.formerRuns {
				former.Agents["c"] = at.Agents["c"]
			}
			delete(at.Agents, "c")
			delete(at.Machines, "c")
			at.Serve(t)
			former.Serve(t)
			c.Want.Location.Machines["c"] = spec.Machine{User: "ops", Address: "127.0.9.9", Port: 22}
			clustertest.SetNode(&c.Want, "c", func(n *spec.Node) { n.ReplaceStore = tc.replaceStore })
			c.Open = func(l spec.Location) (platform.Platform, error) {
				if l.Machines["c"].Address == formerAddress {
					return former, nil
				}
				return fingerprinted{at}, nil
			}
			p := c.Plan(t.Context())
			accepted := len(p.Errors) == 0 && slices.Equal(p.Operations.Of(plan.KindReplaceStore).Nodes(), []string{"c"})
			if tc.refusal == "" && !accepted || tc.refusal != "" && !reports(p.Errors, tc.refusal) {
				t.Errorf("%s: errors: %v\nchanges: %q", name, p.Errors, p.Changes)
			}
		})
	}
}

// reinstalled is a platform on which only its disks identify the machine of node b.
type reinstalled struct {
	*clustertest.Platform

	expected string
}

func (p *reinstalled) Expect(id string) { p.expected = id }

func (p *reinstalled) Observe(context.Context) (map[string]platform.Machine, error) {
	machines := maps.Clone(p.Machines)
	if p.expected != p.ID {
		delete(machines, "b")
	}
	return machines, nil
}

// The machine of a node that leaves is reached through a second platform, which must recognize disks too.
func TestRemovalRecognizesDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, at := converged(t)
		delete(at.Agents, "b")
		at.Serve(t)
		delete(c.Want.Nodes, "c")
		delete(c.Want.Location.Machines, "c")
		c.Open = func(spec.Location) (platform.Platform, error) { return &reinstalled{Platform: at}, nil }
		s, err := c.Observe(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got := s.Names(); !slices.Equal(got, []string{"a", "b", "c"}) {
			t.Errorf("the machines of %v are recognized, want all three", got)
		}
	})
}

// An old agent rejects the spec in the dry run, but it is upgraded before it gets the spec.
func TestPlanAddsObserversWithUpgrade(t *testing.T) {
	for name, tc := range map[string]struct {
		agent agentapi.Agent
		warns bool
	}{
		"an old agent":                 {agent: agentapi.Agent{SHA256: "old"}},
		"an agent that knows the keys": {agent: agentapi.Agent{SHA256: "old", Level: build.Own().Level, Release: build.Current}, warns: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, at := converged(t)
			for _, a := range at.Agents {
				a.State.Agent, a.Rejection = tc.agent, &problem.Cause{What: "the node spec is refused", Field: "observer_keys"}
				a.State.Engine = agentapi.Engine{State: agentapi.EngineStopped}
			}
			at.Serve(t)
			c.Want.Options.ObserverKeys = []string{"ssh-ed25519 AAAA"}
			if p := c.Plan(t.Context()); len(p.Operations.Of(plan.KindUpgrade)) != 3 || reports(p.Warnings, "An agent rejects") != tc.warns {
				t.Errorf("%s: errors: %v\nwarnings: %v", name, p.Errors, p.Warnings)
			}
		})
	}
}
