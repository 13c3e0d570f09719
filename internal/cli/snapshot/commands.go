// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package snapshot implements `holdfast snapshot`: saving, inspecting, verifying, restoring and salvaging snapshots, and
// taking and retrieving backups.
package snapshot

import "github.com/holdfastdb/terraform-provider-holdfast/internal/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"snapshot":         {Synopsis: "Save, inspect and restore snapshots", Help: snapshotHelp},
		"snapshot backup":  snapshotBackupCommand,
		"snapshot fetch":   snapshotFetchCommand,
		"snapshot inspect": snapshotInspectCommand,
		"snapshot list":    snapshotListCommand,
		"snapshot restore": snapshotRestoreCommand,
		"snapshot salvage": snapshotSalvageCommand,
		"snapshot save":    snapshotSaveCommand,
		"snapshot verify":  snapshotVerifyCommand,
	}
}
