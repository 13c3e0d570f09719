// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"net"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// CheckAdoption compares a configuration with the specs of the agents at its location, because no Terraform state exists. It
// runs before any machine is changed, and again once all agents respond. It returns the reasons why the configuration cannot
// adopt the cluster. mayRestart is set if the plan allows the restart of engines.
func CheckAdoption(ctx context.Context, p platform.Platform, want spec.Cluster, mayRestart bool) ([]problem.Error, error) {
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
		if _, answered := known[name]; !answered { // its log store is unknown, so assume that it matches
			n.LogStore = want.Nodes[name].LogStore
			is.Nodes[name] = n
		}
	}
	is.Location = want.Location
	if want.Location.Machines != nil { // SSH settings may change, but cluster addresses may not
		is.Location.Machines = map[string]spec.Machine{}
		for _, s := range told.Servers {
			host, _, _ := net.SplitHostPort(s.Address) // the agent has validated it
			is.Location.Machines[s.Name] = spec.Machine{Address: host}
		}
		for _, c := range told.Clients {
			host, _, _ := net.SplitHostPort(c.Address) // as above
			is.Location.Machines[c.Name] = spec.Machine{Address: host}
		}
	}
	refused := append(plan.Refusals(is, want, known), plan.CheckAdoptedUnchanged(is, want, known)...)
	if !mayRestart {
		refused = append(refused, plan.CheckAdoptedFailover(is, want)...)
	}
	return refused, nil
}

// Resumes reports whether the cluster with that ID and ownership record is a failed creation whose machines were never set up,
// and can become those of want. They have no spec to conflict with, and may be unreachable until the apply has changed them.
func Resumes(ctx context.Context, p platform.Platform, want spec.Cluster, id string, was *platform.Ownership) bool {
	resumer, ok := p.(platform.Resumer)
	return ok && was.Unopened() && resumer.Resumes(ctx, want.Platform(id, "", nil))
}

// MismatchError is the error that a configuration does not match the cluster at its location, which is therefore not
// adopted.
type MismatchError struct{ why *problem.Error }

func (e MismatchError) Error() string { return e.why.Error() }
func (e MismatchError) Unwrap() error { return e.why }

// recheckAdoption repeats the check of the existing cluster, and returns its refusals as one MismatchError.
func (w *Apply) recheckAdoption(ctx context.Context) error {
	conflicts, err := CheckAdoption(ctx, w.Platform, w.Want, len(w.Plan.Of(plan.KindCreate, plan.KindStartAgent)) > 0)
	if err != nil {
		return err
	}
	if len(conflicts) == 0 {
		return nil
	}
	all := conflicts[0]
	for _, p := range conflicts[1:] {
		all.Why += "\n" + p.Why
	}
	return MismatchError{&all}
}

// NewID returns the ID for a cluster that is being created. If the location already has a cluster with the same name,
// after an interrupted apply or a lost state, it returns that cluster's ID and adopted is true. Otherwise it generates
// an ID.
func NewID(ctx context.Context, p platform.Platform, d spec.Cluster) (id string, adopted bool, refused *problem.Error) {
	name, id, ok, err := Find(ctx, p, d)
	switch {
	case err != nil:
		return "", false, new(problem.From("The cluster cannot be created here", err, "This step changed nothing."))
	case ok && name != d.Name:
		return "", false, new(plan.LocationTaken(d, name))
	case ok:
		return id, true, nil
	}
	return uuid.NewV4().String(), false, nil
}
