// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/effective"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/freeform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
)

// A cluster that has lost all of its data stays in the state, so that no apply mistakes it for a new one. With
// restore_from, an update recreates it under the same ID. The state is written only when the rebuild has finished.
// Until then, the platform reports either the loss or the rebuild's ownership record, and the next apply resumes.

// totalLoss is what the last refresh found out about a cluster without data.
type totalLoss struct {
	Remains []string `json:"remains,omitempty"` // as in platform.Loss
	Clients []string `json:"clients,omitempty"`
	// Resumes is set when an interrupted apply has already created a part of the cluster again.
	Resumes bool `json:"resumes,omitempty"`
	// Doubt is why the loss is not certain, although the cluster was not found. Nothing is restored then.
	Doubt string `json:"doubt,omitempty"`
}

// complete reports whether nothing is left for deletion_protection to protect. l may be nil.
func (l *totalLoss) complete() bool {
	return l != nil && !l.Resumes && l.Doubt == "" && len(l.Clients) == 0
}

// findLoss returns nil unless the cluster once had data and no data is found now. The parameters found and exists are the
// cluster ID and the flag that Adopt returned.
func findLoss(ctx context.Context, p platform.Platform, m *model.Cluster, d spec.Cluster, found string, exists bool, ds *diag.Diagnostics) *totalLoss {
	id, last := m.ID.ValueString(), effective.Of(ctx, m, ds)
	hadData := slices.ContainsFunc(d.Names(), func(name string) bool { return len(last[name].Stores) > 0 })
	// An unprotected cluster is recreated empty if its destruction was started, or if it is local and its directory was deleted.
	disposable := !d.Protected && !exists && (found == id || !d.Location.Remote())
	if _, canTell := p.(platform.Resetter); !canTell || !hadData || found != "" && found != id || disposable {
		return nil
	}
	loss, err := platform.ProveLoss(ctx, p, d.Platform(id, "", nil))
	return lossOf(loss, err, exists, found == id)
}

// lossOf combines a platform's reports. If a cluster was not found, but is not known to be lost or partly destroyed, it must
// stay in the state. Otherwise the next apply would create an empty cluster.
func lossOf(loss *platform.Loss, err error, exists, sameID bool) *totalLoss {
	switch {
	case loss != nil:
		return &totalLoss{Remains: loss.Remains, Clients: loss.Clients}
	case exists: // the rest of the refresh reports errors
		return nil
	case err != nil:
		return &totalLoss{Doubt: err.Error()}
	case !sameID:
		return &totalLoss{Doubt: "a machine does not respond, or a data disk still exists"}
	}
	return nil
}

// planRebuild plans a cluster that has lost all of its data.
func (r *Resource) planRebuild(ctx context.Context, config tfsdk.Config, c change, m, was *model.Cluster, loss totalLoss, resp *resource.ModifyPlanResponse) {
	ds := &resp.Diagnostics
	old := c.Old
	want := c.Want
	m.Location = m.ServerLocation(ctx, was.Location, ds)
	if m.RestoreFrom.IsNull() || loss.Doubt != "" {
		// This is only a warning, because Terraform plans before it destroys, and an error would block the destroy. An apply
		// still fails: the difference in ready_nodes makes it call rebuild, which returns the error.
		ds.Append(diags.Warning(dataLost(old, loss)))
		location := m.Location
		keepComputed(m, was)
		m.Location = location
		m.ReadyNodes = model.ListOf(ctx, old.Names(), ds)
		ds.Append(resp.Plan.Set(ctx, m)...)
		return
	}
	r.env.Changes.Add(c.ID, env.ServerChange{Shared: plan.SharedOf(c.Want.Options)}) // the new servers have a new CA
	planInstances(m, nil)
	m.Endpoints, m.Effective = types.MapUnknown(types.StringType), types.MapUnknown(model.EffectiveType().ElemType)
	m.CACertificate = types.StringUnknown()
	m.ReadyNodes, m.Pending, m.PlannedOperations = types.ListUnknown(types.StringType), types.ListUnknown(types.StringType), types.ListUnknown(types.StringType)
	diags.Report(plan.Findings{Errors: plan.Certain(plan.Refusals(old, want, nil), c.Unknown)}, ds)
	if len(c.Unknown) == 0 && !ds.HasError() {
		if restoring := want; model.WithRestoreIdentity(ctx, config, &restoring, ds) {
			if p := run.CheckSnapshot(restoring); p != nil && tolerance(old, want) == plan.TolerateAll {
				ds.Append(diags.Warning(*p))
			} else if p != nil {
				ds.Append(diags.Error(*p))
			}
		}
		r.checkPin(ctx, want, existingOf(ctx, was, resp.Private, ds), tolerance(old, want), ds)
		if placed, ok := r.withZones(ctx, m.ID.ValueString(), want); ok {
			m.PlannedOperations = model.ListOf(ctx, plan.ForNew(placed).ForPolicies(), ds)
		}
		diags.Warn(loss.notices(want), ds)
	}
	ds.Append(resp.Plan.Set(ctx, m)...)
}

// withZones returns d with the zones in which its nodes would be created. ok is false if one cannot be determined.
func (r *Resource) withZones(ctx context.Context, id string, d spec.Cluster) (placed spec.Cluster, ok bool) {
	if p, err := r.env.OpenCluster(d); err == nil && len(d.Unplaced()) > 0 {
		if zones, err := platform.PlacesOf(ctx, p, d.Platform(id, "", nil)); err == nil {
			d = d.WithZones(zones)
		}
	}
	return d, len(d.Unplaced()) == 0
}

// dataLost refuses to apply a cluster without data unless restore_from is set.
func dataLost(d spec.Cluster, loss totalLoss) problem.Error {
	if loss.Doubt != "" {
		return problem.Error{What: "The cluster cannot be found", Why: fmt.Sprintf("%s does not show cluster %q, but its data may still exist: %s", d.Location, d.Name, loss.Doubt),
			Next: "Fix that and plan again. Until then, an apply neither creates nor restores the cluster. " + stateRmHint}
	}
	abandon := plan.DestroyHint
	if loss.complete() {
		abandon = "To delete the cluster, run terraform destroy."
	}
	return problem.Error{Field: "restore_from", What: "All data of the cluster is lost",
		Why: fmt.Sprintf("no server in %s has a data disk with the data of cluster %q, so an apply fails instead of creating an empty cluster", d.Location, d.Name),
		Next: "Set restore_from to a snapshot or a backup destination and apply: that creates the cluster again and restores it. " +
			"If the disks still exist, put them back instead. " + abandon}
}

// notices returns the warnings about the consequences of a rebuild.
func (l totalLoss) notices(want spec.Cluster) []problem.Error {
	restored := problem.Error{Field: "restore_from", What: "This change recreates and restores the cluster",
		Why:  "all data disks were lost. The cluster keeps its ID and gets the data of " + freeform.URL(want.RestoreFrom) + "; later writes are lost",
		Next: "If the disks still exist, put them back and plan again."}
	if l.Resumes {
		restored.Next = "This apply resumes one that was interrupted."
	}
	if len(l.Remains) > 0 {
		restored.Why += ". What remains of the servers is deleted first: " + strings.Join(l.Remains, ", ")
	}
	all := []problem.Error{restored}
	if p := l.backupNotice(want); p != nil {
		all = append(all, *p)
	}
	if want.HasOwnCA() {
		all = append(all, plan.NewCA("the cluster's CA was lost with its disks, and backups do not contain it"))
	}
	return all
}

// backupNotice returns a warning if the rebuild deletes machines or disks before it reads a backup destination. If the
// apply will refuse that, the warning is that refusal: an error in the plan would also block a destroy.
func (l totalLoss) backupNotice(want spec.Cluster) *problem.Error {
	if want.Cloud == nil || len(l.Remains) == 0 || !options.IsRestoreSource(want.RestoreFrom) {
		return nil
	}
	if p := run.CheckRemains(want, l.Remains); p != nil {
		return p
	}
	source, refused := options.ParseRestoreSource(want.RestoreFrom)
	if refused != nil {
		return nil //nolint:nilerr // run.CheckSnapshot reports it
	}
	return &problem.Error{Field: "restore_from", What: "The backup is not verified before the remaining servers are deleted",
		Why:  "only a new server can read the backup destination",
		Next: "Before you apply, " + fetchAdvice(source) + " For an encrypted backup, add -identity-file."}
}

// fetchAdvice gives the command that downloads and verifies the backup that source selects.
func fetchAdvice(source options.RestoreSource) string {
	from := shell.Word(source.Destination)
	fetch := "check it with `holdfast snapshot fetch -from " + from
	switch {
	case source.Prefix == "":
		return fetch + " backup.snap`."
	case strings.HasSuffix(source.Prefix, ".snap"), strings.HasSuffix(source.Prefix, ".snap.age"):
		return fmt.Sprintf("%s %s backup.snap`.", fetch, shell.Operand(source.Prefix))
	}
	return fmt.Sprintf("%s NAME backup.snap`. NAME is the first name in `holdfast snapshot list -from %s` that starts with %q.", fetch, from, source.Prefix)
}

// rebuild applies what planRebuild planned. If it fails, the state stays as it was.
func (r *Resource) rebuild(ctx context.Context, w *run.Apply, m *model.Cluster, mine ownership, resp *resource.UpdateResponse) {
	ds := &resp.Diagnostics
	if w.Want.RestoreFrom == "" || mine.Loss.Doubt != "" {
		ds.Append(diags.Error(dataLost(w.Want, *mine.Loss)))
		return
	}
	timeout, d := m.Timeouts.Update(ctx, updateTimeout)
	if ds.Append(d...); ds.HasError() {
		return
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	w.Plan = plan.ForNew(w.Want)
	err := w.Rebuild(limited, mine.OwnerID)
	diags.Warn(w.Notices, ds)
	if err != nil {
		ds.Append(diags.Error(problem.From("The cluster could not be restored", err, "The next apply resumes the restore.")))
		return
	}
	after, cancelAfter := context.WithTimeout(context.WithoutCancel(ctx), env.FinalObserveTimeout)
	defer cancelAfter()
	v := r.afterApply(after, w, nil, resp.Private, ds)
	observeCA(after, m, w.Platform, w.Want, v.seen.Nodes)
	v.settings = nil // the apply has set the settings as planned
	m.Endpoints = types.MapValueMust(types.StringType, nil)
	ds.Append(v.set(ctx, m)...)
	if m.PlannedOperations.IsUnknown() {
		m.PlannedOperations = model.ListOf(ctx, w.Plan.ForPolicies(), ds)
	}
	ownership{OwnerID: mine.OwnerID}.save(ctx, resp.Private, ds)
	ds.Append(resp.State.Set(ctx, m)...)
	setIdentity(ctx, resp.Identity, w.Want.Location, ds)
}
