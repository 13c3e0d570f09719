// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package data implements the commands that read, write, lock and watch keys: kv, txn, import, migrate, session, lock and watch.
package data

import "github.com/holdfastdb/terraform-provider-holdfast/internal/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"import":           importCommand,
		"kv":               {Synopsis: "Read and write keys", Help: kvHelp},
		"kv delete":        kvDeleteCommand,
		"kv export":        kvExportCommand,
		"kv get":           kvGetCommand,
		"kv history":       kvHistoryCommand,
		"kv import":        kvImportCommand,
		"kv purge-history": kvPurgeHistoryCommand,
		"kv put":           kvPutCommand,
		"kv restore":       kvRestoreCommand,
		"kv undo":          kvUndoCommand,
		"kv watch":         kvWatchCommand,
		"lock":             lockCommand,
		"migrate":          migrateCommand,
		"session":          {Synopsis: "Manage sessions", Help: sessionHelp},
		"session create":   sessionCreateCommand,
		"session destroy":  sessionDestroyCommand,
		"session info":     sessionInfoCommand,
		"session list":     sessionListCommand,
		"session renew":    sessionRenewCommand,
		"txn":              txnCommand,
		"watch":            watchCommand,
	}
}
