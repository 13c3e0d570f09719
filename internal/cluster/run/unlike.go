// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"net"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Unlike are the refusals of a configuration for the cluster that is in its place, as its
// agents describe it: there is no state to compare it with. Where no agent tells of a spec there is
// nothing to compare yet. It is looked at before a machine is touched, and again when all agents
// answer.
func Unlike(ctx context.Context, p platform.Platform, want spec.Cluster, id string) ([]problem.Error, error) {
	machines, err := p.Observe(ctx)
	if err != nil {
		return nil, err
	}
	nodes := observe.Agents(ctx, p, want.Names())
	known := map[string]plan.Known{}
	var told *agentapi.Spec
	for _, name := range nodes.Names() {
		if st := nodes[name].Status; st.Spec != nil {
			known[name] = plan.Observed(st)
			if !st.Spec.IsClient() {
				told = st.Spec
			}
		}
	}
	if told == nil {
		return nil, nil
	}
	is, err := plan.Describe(want.Name, machines, nodes)
	if err != nil {
		return nil, err
	}
	for name, n := range is.Nodes {
		if _, answered := known[name]; !answered { // what it logs to, nobody knows
			n.LogStore = want.Nodes[name].LogStore
			is.Nodes[name] = n
		}
	}
	is.Location = want.Location
	if want.Location.Machines != nil { // how machines are reached may change, what servers know each other by not
		is.Location.Machines = map[string]spec.Machine{}
		for _, s := range told.Servers {
			host, _, _ := net.SplitHostPort(s.Address) // an agent took it
			is.Location.Machines[s.Name] = spec.Machine{Address: host}
		}
		for _, c := range told.Clients {
			host, _, _ := net.SplitHostPort(c.Address) // as above
			is.Location.Machines[c.Name] = spec.Machine{Address: host}
		}
	}
	return append(plan.Refusals(is, want, known), plan.NotAsFound(is, want, known)...), nil
}

// NotTheSame says that a configuration does not mean the cluster in its place: it is not taken over.
type NotTheSame struct{ why *problem.Error }

func (e NotTheSame) Error() string { return e.why.Error() }
func (e NotTheSame) Unwrap() error { return e.why }

// sameAgain refuses as unlike does, with a notTheSame.
func (w *Apply) sameAgain(ctx context.Context) error {
	refused, err := Unlike(ctx, w.Platform, w.Want, w.ID)
	if err != nil || len(refused) == 0 {
		return err
	}
	all := refused[0]
	for _, p := range refused[1:] {
		all.Why += "\n" + p.Why
	}
	return NotTheSame{&all}
}
