// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package watches implements the commands that follow changes: watch and kv watch.
package watches

import "github.com/holdfastdb/terraform-provider-holdfast/internal/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"kv watch": kvWatchCommand,
		"watch":    watchCommand,
	}
}
