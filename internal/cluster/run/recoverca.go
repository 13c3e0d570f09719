// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// recoverCA lets the agents import the CA from their data disks when all servers of an existing cluster are new. An agent
// mounts its disks only once it has a spec, so in this one case specs are sent before certificates.
func (w *Apply) recoverCA(ctx context.Context, machines map[string]platform.Machine) error {
	existed := slices.Contains(slices.Collect(maps.Values(w.Known)), true)
	mounts := slices.ContainsFunc(slices.Collect(maps.Values(machines)), func(m platform.Machine) bool { return m.SideDisk.Disk != nil })
	if !w.Want.HasOwnCA() || !mounts || !existed && !w.Adopted || !caIsMissing(observe.Agents(ctx, w.Platform, w.Want.Servers())) {
		return nil
	}
	err := w.putSpecs(ctx, machines)
	err = errors.Join(err, w.awaitAllIdle(ctx))
	nodes := observe.Agents(ctx, w.Platform, w.Want.Servers())
	if !caIsMissing(nodes) {
		return nil // the later steps report what still fails
	}
	for _, name := range nodes.Names() {
		p, perr := w.Platform.Node(name).Agent().PKI(ctx)
		if err = errors.Join(err, perr); p.CACopy != agentapi.CACopyUnread {
			continue
		}
		for _, problem := range nodes[name].Status.Problems { // they keep it from reading its disks
			err = errors.Join(err, errors.New(plan.ProblemLine(name, problem)))
		}
	}
	if err == nil && existed {
		w.Notices = append(w.Notices, plan.NewCA("no server and no data disk has the cluster's CA"))
	}
	return err
}

// caIsMissing reports whether none of the servers has a CA, other than because TLS is being enabled only now.
func caIsMissing(nodes observe.Nodes) bool {
	for _, n := range nodes {
		if st := n.Status; st.PKI != nil || st.Spec != nil && st.Spec.TLS == nil {
			return false
		}
	}
	return true
}
