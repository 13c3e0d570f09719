// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package debug implements `holdfast debug`, which reads the raft log of a stopped engine and never modifies it.
package debug

import "github.com/holdfastdb/terraform-provider-holdfast/hostagent/cli/internal/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"debug":            {Synopsis: "Look into the files of a stopped engine", Help: "Look into the files of a stopped engine. Nothing is changed."},
		"debug log":        {Synopsis: "Look at a raft log", Help: debugLogHelp},
		"debug log dump":   debugLogDumpCommand,
		"debug log verify": debugLogVerifyCommand,
	}
}
