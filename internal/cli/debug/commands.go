// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package debug implements `holdfast debug`, which reads the raft log of a stopped engine and never modifies it.
package debug

import "github.com/holdfastdb/terraform-provider-holdfast/internal/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"debug":            {Synopsis: "Inspect the files of a stopped engine", Help: "Inspect the files of a stopped engine without modifying them."},
		"debug log":        {Synopsis: "Inspect a raft log", Help: debugLogHelp},
		"debug log dump":   debugLogDumpCommand,
		"debug log verify": debugLogVerifyCommand,
	}
}
