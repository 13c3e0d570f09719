// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// backupDirectory returns the local directory for backups, or "" if backups are disabled or stored elsewhere.
func backupDirectory(spec *agentapi.Spec) string {
	if spec.Backup == nil {
		return ""
	}
	d, refused := options.ParseDestination(spec.Backup.Destination)
	if refused != nil || d.Kind != options.File {
		return ""
	}
	return d.Path
}

// checkRecipients refuses keys that would keep the engine from starting. Package agentapi cannot parse them.
func checkRecipients(spec *agentapi.Spec) error {
	if spec.Backup == nil {
		return nil
	}
	if err := backupcrypt.CheckRecipients(strings.Fields(spec.Backup.Recipients)); err != nil {
		return &problem.Cause{What: "the node spec is refused", Why: "backup.recipients: " + err.Error(), Next: "Correct the key.", Field: "backup.recipients"}
	}
	return nil
}

// checkBackupDirectory checks the backup directory, so that problems are reported before the engine encounters them.
func (a *Agent) checkBackupDirectory(spec *agentapi.Spec) []agentapi.Problem {
	dir := backupDirectory(spec)
	if dir == "" {
		return nil
	}
	paths := []string{dir}
	for _, s := range spec.Stores {
		paths = append(paths, s.Path)
	}
	found, errs := a.side.Look(paths)
	return backupProblems(spec, found[0], errs[0], found[1:], time.Now())
}

// backupProblems reports a backup directory that is missing or shares a disk with a store. Neither prevents the engine
// from running.
func backupProblems(spec *agentapi.Spec, dir agentapi.StoreStatus, err error, stores []agentapi.StoreStatus, at time.Time) []agentapi.Problem {
	if err != nil {
		what := "the backup directory cannot be inspected"
		if errors.Is(err, os.ErrNotExist) {
			what = "the backup directory is missing"
		}
		return []agentapi.Problem{{What: what, Why: err.Error(), Next: "Create it, or mount its disk, on this node: the engine does not create it.", At: at, Beside: true}}
	}
	for _, s := range stores {
		if dir.MajMin == "" || dir.MajMin != s.MajMin || !onItsMount(spec, s) {
			continue
		}
		return []agentapi.Problem{{What: "backups share a disk with a store", At: at, Beside: true,
			Why:  fmt.Sprintf("%s and the store %s are both on device %s: a disk failure would destroy both", dir.Path, s.Path, cmp.Or(s.Device, s.MajMin)),
			Next: "Use a bucket, or a directory on a disk of another machine."}}
	}
	return nil
}
