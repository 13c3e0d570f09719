// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package remote implements the commands that bring a person to a cluster from another machine: a shell, and the console.
package remote

import "github.com/holdfastdb/terraform-provider-holdfast/internal/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{"console": consoleCommand, "ssh": sshCommand}
}
