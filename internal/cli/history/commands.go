// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package history implements the commands for the past of keys: kv history, kv undo, kv restore and kv purge-history.
package history

import "github.com/holdfastdb/terraform-provider-holdfast/internal/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"kv history":       kvHistoryCommand,
		"kv purge-history": kvPurgeHistoryCommand,
		"kv restore":       kvRestoreCommand,
		"kv undo":          kvUndoCommand,
	}
}
