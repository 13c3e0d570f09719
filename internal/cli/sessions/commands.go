// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package sessions implements the commands session and lock.
package sessions

import "github.com/holdfastdb/terraform-provider-holdfast/internal/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"lock":            lockCommand,
		"session":         {Synopsis: "Manage sessions", Help: sessionHelp},
		"session create":  sessionCreateCommand,
		"session destroy": sessionDestroyCommand,
		"session info":    sessionInfoCommand,
		"session list":    sessionListCommand,
		"session renew":   sessionRenewCommand,
	}
}
