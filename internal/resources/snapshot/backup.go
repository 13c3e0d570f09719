// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"context"
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// takeBackup makes a server write a backup.
func takeBackup(ctx context.Context, c *api.Client, req api.BackupRequest) (api.BackupTaken, error) {
	taken, err := c.TakeBackup(ctx, req)
	if errors.Is(err, api.ErrBackupsUnsupported) {
		err = &problem.Cause{What: err.Error(), Next: "Until they are upgraded, use a holdfast_snapshot whose file is a path on this machine.", Err: err}
	}
	return taken, err
}

// checkBackup returns why the configuration of a snapshot that a server writes is invalid, or nil.
func (m *model) checkBackup() *problem.Error {
	if !m.Partition.IsNull() && !m.Partition.IsUnknown() {
		return &problem.Error{Field: "partition", What: "A backup has all partitions", Why: "restore_from takes the newest backup at a destination as the whole cluster",
			Next: "Omit partition, or set file to a path on this machine."}
	}
	if m.File.IsNull() {
		if len(m.Recipients.Elements()) == 0 {
			return nil
		}
		return &problem.Error{Field: "recipients", What: "The cluster's recipients apply", Why: "all backups at its destination are encrypted to its backup.recipients",
			Next: "Omit recipients, or set file."}
	}
	source, refused := options.ParseRestoreSource(m.File.ValueString())
	switch {
	case refused != nil:
		return &problem.Error{Field: "file", What: "Invalid destination", Why: "the URL in file is refused: " + refused.Why, Next: refused.Next}
	case source.Destination != m.File.ValueString():
		return &problem.Error{Field: "file", What: "Invalid destination", Why: "the URL ends with the name of a file, but the server names each backup after the cluster and the time",
			Next: "Omit the name. The attribute backup_name has it after the apply."}
	}
	return nil
}
