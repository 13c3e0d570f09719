// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// Unopened reports whether there is positive evidence that a cluster has never accepted clients, so that deleting it loses
// nothing. The parameter ownership is the cluster's ownership record, and may be nil. The creation must be unfinished, and one of
// these conditions must be true:
//
//   - The ownership record was never changed, and no server contradicts it. No machine has to respond for this.
//   - Every server awaits its setup, and a majority confirms that.
//   - Only resources without an owner remain, such as firewall rules, and the platform is certain that no data disk exists.
func Unopened(ctx context.Context, p platform.Platform, id string, ownership *platform.Ownership) bool {
	if ownership == nil || !ownership.Unfinished {
		return false
	}
	if ownership.OwnerID == "" {
		loss, err := platform.LossOf(ctx, p, id)
		return err == nil && loss != nil && len(loss.Clients) == 0
	}
	machines, err := p.Observe(ctx)
	if err != nil {
		return ownership.Unopened()
	}
	nodes := observe.Agents(ctx, p, slices.Sorted(maps.Keys(machines)))
	maps.DeleteFunc(nodes, func(_ string, n observe.Node) bool { return n.Client() })
	closed := nodes.AwaitingSetup()
	for name, n := range nodes {
		if _, awaits := closed[name]; !awaits && n.Status.Engine.Stores != nil {
			return false
		}
	}
	if ownership.Unopened() {
		return true
	}
	if len(closed) == 0 || len(closed) < len(nodes) {
		return false
	}
	setup, err := closed.Setup(ctx, p)
	return err == nil && setup.Pending
}

// keepClosed checks whether the ownership record guarantees that the cluster is closed to clients. It must run before
// the first spec is sent.
func (w *Apply) keepClosed(ctx context.Context) error {
	ownership, err := w.Platform.Ownership(ctx, w.ID)
	if err != nil {
		return err
	}
	if ownership = cmp.Or(ownership, w.Ownership); ownership.Unopened() {
		w.unopened = ownership
	}
	return nil
}

// recordOpening records that the cluster may accept clients from now on. It must succeed before any server does.
func (w *Apply) recordOpening(ctx context.Context) error {
	if w.unopened == nil {
		return nil
	}
	next := *w.unopened
	next.Revision, next.Protected = next.Revision+1, next.Protected || w.Want.Protected
	if err := w.Platform.SetOwnership(ctx, w.ID, next); err != nil {
		return fmt.Errorf("record that the cluster opens: %w", err)
	}
	if w.unopened = nil; w.Ownership != nil {
		w.Ownership.Revision = next.Revision
	}
	return nil
}

// Finished records that the apply that created the cluster has completed.
func (w *Apply) Finished(ctx context.Context) error {
	w.Ownership.Unfinished = false
	w.Ownership.Revision++
	return w.Platform.SetOwnership(ctx, w.ID, *w.Ownership)
}

// Protect records whether an existing cluster is protected from deletion. It runs before the rest of an apply, so that
// the protection can be disabled even if later steps fail. It does nothing if another state has adopted the cluster.
func (w *Apply) Protect(ctx context.Context, ownerID string) error {
	was, err := w.Platform.Ownership(ctx, w.ID)
	if err != nil {
		return err
	}
	switch {
	case was == nil: // another tool has removed the labels or replaced all machines, or 0.1.0 created the cluster
		was = &platform.Ownership{OwnerID: ownerID}
	case was.OwnerID != ownerID, was.Protected == w.Want.Protected && !was.Unfinished:
		return nil
	}
	next := *was
	next.Protected, next.Unfinished, next.Revision = w.Want.Protected, false, was.Revision+1
	return w.SetOwnership(ctx, next)
}

// SetOwnership changes the ownership record of an existing cluster. SSH machines that have no record yet get it from Converge.
func (w *Apply) SetOwnership(ctx context.Context, next platform.Ownership) error {
	if w.Want.Location.Machines != nil {
		w.changedOwnership = &next
	}
	err := w.Platform.SetOwnership(ctx, w.ID, next)
	// The highest revision wins, so a majority of the copies is enough. But a single copy at revision 0 would claim that the
	// cluster has never been opened.
	failures := platform.NodeFailures(err)
	if len(failures) == 0 || w.Restore || next.Revision <= 1 || ctx.Err() != nil {
		return err
	}
	down := 0
	for _, failure := range failures {
		if !IsUnreachable(failure) {
			return err
		}
		if w.Want.Nodes[failure.FailedNode()].Voter {
			down++
		}
	}
	if !plan.KeepsQuorum(w.Want.Voters(), down) {
		return err
	}
	return nil
}
