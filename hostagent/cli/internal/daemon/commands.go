// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package daemon runs the engine process for `holdfast engine` and `holdfast start`: configuration, logging,
// server discovery, signal handling and shutdown.
package daemon

import "github.com/holdfastdb/terraform-provider-holdfast/hostagent/cli/internal/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"engine": engineCommand,
		"start":  startCommand,
	}
}
