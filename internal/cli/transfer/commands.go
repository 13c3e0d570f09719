// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package transfer implements the commands that copy data into and out of a cluster: kv export, kv import, import and migrate.
// Packages migrate and move do the work of a migration.
package transfer

import "github.com/holdfastdb/terraform-provider-holdfast/internal/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"import":    importCommand,
		"kv export": kvExportCommand,
		"kv import": kvImportCommand,
		"migrate":   migrateCommand,
	}
}
