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
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// Target is how a plan reaches an existing cluster.
type Target struct {
	// Location reaches the machines and agents. If it is nil, the checks that need them are left to the apply.
	Location platform.Platform
	// Platform also has the new configuration of the machines. If it is nil, Err is the reason, or Deferred is set
	// because that configuration is not known until the apply.
	Platform platform.Platform
	Err      error
	Deferred bool
	// Binary is the path of the configured binary, or empty if it is missing or not known yet.
	Binary  string
	Secrets agentapi.Secrets
	// ReadOnly is set if the credentials cannot request dry runs.
	ReadOnly bool
}

// ObserveUpdate completes seen with everything that plan.Compute needs for u. The caller has already stored the machines
// and nodes in seen. ObserveUpdate changes nothing in the cluster, and stops as soon as the update is certain to be
// refused.
func ObserveUpdate(ctx context.Context, t Target, u plan.Update, seen plan.Observation) plan.Observation {
	want := u.Observable()
	refused := func() bool { return len(u.Refusals(seen).Errors) > 0 }
	if t.Location != nil && seen.Nodes == nil && u.NeedsNodes() {
		seen.Nodes = observe.Agents(ctx, t.Location, want.Names())
		for _, name := range u.Want.Names() {
			if _, asked := seen.Nodes[name]; !asked {
				seen.Nodes[name] = observe.Node{Name: name, Err: errors.New("its machine is not known until the apply")}
			}
		}
	}
	if t.Location != nil && u.NeedsMembers() {
		servers, _ := raftServers(ctx, t.Location, observe.Agents(ctx, t.Location, want.Servers())) // an apply may be the repair
		for _, s := range servers {
			seen.Members = append(seen.Members, s.Node)
		}
	}
	if t.Location != nil && seen.Machines == nil && !refused() {
		seen.Machines, seen.MachinesErr = existingMachines(ctx, t.Location, u.ID)
		if errors.Is(seen.MachinesErr, sshhost.ErrAuth) && len(plan.Replaced(u.Old, u.Want)) > 0 {
			seen.MachinesErr = nil // a new machine may not have created its user yet, and the apply waits for that
		}
	}
	if t.Location != nil {
		existing := slices.DeleteFunc(u.Joining(), func(name string) bool { return seen.Machines[name].Name == "" })
		seen.Owners, _ = OwnersOf(ctx, t.Location, u.ID, existing) // ObservePlatform reports a platform that fails
	}
	if refused() {
		return seen
	}

	request := want.Platform(u.ID, t.Binary, u.Created)
	if t.Platform != nil {
		ObservePlatform(ctx, t.Platform, request, &seen)
	} else {
		classify(t.Err, &seen)
	}
	if len(u.CheckPlatform(seen).Errors) > 0 {
		return seen
	}
	seen.ZonesDeferred = t.Deferred
	if t.Platform != nil && len(u.Old.Unplaced())+len(u.Want.Unplaced()) > 0 {
		seen.Zones, _ = platform.PlacesOf(ctx, t.Platform, request) // the plan reports new nodes that get no zone
	}

	switch specs := u.DryRunSpecs(seen.Machines); {
	case t.Location == nil, t.ReadOnly:
	case u.NeedsDryRun() && len(specs) == len(u.Want.Nodes), u.NeedsDryRun() && u.Recorded != nil:
		seen.Pending, seen.Rejected = observe.DryRuns(ctx, t.Location, specs, t.Secrets)
	case u.Recorded == nil:
		seen.Pending = observe.Pendings(ctx, t.Location, u.Want.Names())
	}

	if t.Binary == "" {
		return seen
	}
	seen.Binary = build.Sum(t.Binary)
	seen.BinaryVersion = build.VersionOf(t.Binary)
	seen.BinaryTooOld = checkRelease(t.Binary)
	if len(seen.Rejected) > 0 { // an old agent rejects the fields that the upgrade adds
		agents := observe.Agents(ctx, t.Location, slices.Sorted(maps.Keys(seen.Rejected)))
		maps.DeleteFunc(seen.Rejected, func(name string, _ error) bool { return plan.LearnsByUpgrade(agents[name], u.Want, seen.Binary) })
	}
	if t.Platform != nil && len(u.Operations(seen).Of(plan.KindUpgrade)) > 0 {
		seen.BinaryRefused = CheckBinary(ctx, t.Platform, u.ID, want, t.Binary)
	}
	return seen
}

// ObservePlatform stores the platform's pending steps for c in seen, or why it cannot list them.
func ObservePlatform(ctx context.Context, p platform.Platform, c platform.Cluster, seen *plan.Observation) {
	var err error
	seen.Platform, err = platform.PendingOf(ctx, p, c)
	classify(err, seen)
}

// classify stores an error of the platform in seen.
func classify(err error, seen *plan.Observation) {
	if IsUnreachable(err) {
		seen.PlatformUnknown, seen.Unanswered = true, err
	} else {
		seen.PlatformErrs = Causes(err)
	}
}

// existingMachines returns the machines of the cluster with that ID. It returns neither machines nor an error if they do
// not respond, or if the cluster is partly destroyed: Terraform plans before it destroys, so an error would prevent the
// destroy from finishing.
func existingMachines(ctx context.Context, p platform.Platform, id string) (map[string]platform.Machine, error) {
	machines, err := p.Observe(ctx)
	if err == nil && len(machines) == 0 {
		var found string
		var exists bool
		if _, found, exists, err = p.Adopt(ctx); !exists && found == id {
			machines = nil
		}
	}
	switch {
	case err == nil:
		return machines, nil
	case IsUnreachable(err):
		err = nil
	}
	return nil, err
}
