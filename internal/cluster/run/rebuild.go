// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Rebuild recreates a cluster that has lost all of its data, under the same ID, and restores it. The parameter
// ownerID identifies the state that manages the cluster. Nothing is deleted before the binary and the snapshot are checked.
// Rebuild also resumes an earlier rebuild that was interrupted at any point.
func (w *Apply) Rebuild(ctx context.Context, ownerID string) error {
	if p := checkNewBinary(w.Want, w.Binary); p != nil {
		return p
	}
	if p := CheckSnapshot(w.Want); p != nil { // it may have changed since the plan
		return p
	}
	if err := w.openSources(ctx); err != nil {
		return err
	}
	was, err := w.Platform.Ownership(ctx, w.ID)
	if err != nil {
		return err
	}
	if !was.Rebuilding(ownerID) {
		if err := w.checkRemains(ctx); err != nil {
			return err
		}
	}
	w.Known, w.Restore, w.rebuilds, w.Ownership = nil, true, true, new(platform.RebuildOwnership(ownerID, was))
	asked := w.Want.Platform(w.ID, w.Binary, nil)
	asked.Ownership = w.Ownership
	err = platform.ErrDataRemains
	if p, ok := w.Platform.(platform.Resetter); ok {
		err = p.Reset(ctx, asked, func(line string) { w.Step("%s", line) })
	}
	switch {
	case err == nil:
		w.First = true
	case !errors.Is(err, platform.ErrDataRemains):
		return err
	case was.Rebuilding(ownerID): // the disks are those of the interrupted rebuild
		w.Adopted = true
	default:
		return &problem.Error{What: plan.StaleSummary, Why: "the plan restores a lost cluster, but a server may have its data again", Err: err, Next: "Plan again. This step changed nothing."}
	}
	if err := w.Platform.Preflight(ctx, asked); err != nil {
		return err
	}
	if err := w.Converge(ctx); err != nil {
		return err
	}
	w.Ownership.OwnerID, w.Ownership.Protected = ownerID, w.Want.Protected
	return w.Finished(ctx)
}

// ErrBackupsOnRemains is returned by Rebuild if it would delete disks that may have the only backups.
var ErrBackupsOnRemains = errors.New("a backup directory may be on a boot or side disk")

// CheckRemains refuses to delete the servers' boot and side disks if backups are kept in a directory on the servers. It
// allows the deletion when restoring from a snapshot file, because that file has been verified. A backup destination
// cannot be verified in advance, because only a server can read it.
func CheckRemains(want spec.Cluster, remains []string) *problem.Error {
	if len(remains) == 0 || !mayDeleteBackups(want) {
		return nil
	}
	return &problem.Error{Field: "restore_from", What: "The restore could delete the backups", Err: ErrBackupsOnRemains,
		Why: "a file:// destination may be on what the restore deletes first: " + strings.Join(remains, ", "),
		Next: "Copy the newest backup to the machine that runs Terraform, and set restore_from to the path of that file. " +
			"If the backups are stored elsewhere, you can instead delete these resources yourself. This step changed nothing."}
}

// mayDeleteBackups reports whether the only backups may be on disks that a rebuild deletes.
func mayDeleteBackups(want spec.Cluster) bool {
	inDirectory := func(destination string) bool { return strings.HasPrefix(strings.ToLower(destination), "file://") }
	onServers := inDirectory(want.RestoreFrom) || want.Backup != nil && inDirectory(want.Backup.Destination)
	return want.Cloud != nil && onServers && options.IsRestoreSource(want.RestoreFrom)
}

// checkRemains applies CheckRemains to what the platform has now.
func (w *Apply) checkRemains(ctx context.Context) error {
	if !mayDeleteBackups(w.Want) {
		return nil
	}
	loss, err := platform.LossOf(ctx, w.Platform, w.ID)
	if loss == nil {
		return err
	}
	if p := CheckRemains(w.Want, loss.Remains); p != nil {
		return p
	}
	return nil
}

// withoutData returns advice on how to abandon a failing restore. A rebuild never leaves a cluster empty under its old
// ID.
func (w *Apply) withoutData() string {
	if w.rebuilds {
		return "run terraform destroy to delete the cluster"
	}
	return "remove restore_from to open the cluster without the data"
}
