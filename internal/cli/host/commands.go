// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package host

import "github.com/holdfastdb/terraform-provider-holdfast/internal/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"agent":                agentCommand,
		"agent connect":        agentConnectCommand,
		"agent install":        agentInstallCommand,
		"agent remove":         agentRemoveCommand,
		"agent replace-store":  agentReplaceStoreCommand,
		"agent upgrade-engine": agentUpgradeEngineCommand,
		"devices":              devicesCommand,
		"image":                {Synopsis: "Prepare this machine to be captured as an image", Help: imageHelp},
		"image prepare":        imagePrepareCommand,
		"image receive":        imageReceiveCommand,
		"image seal":           imageSealCommand,
		"provision":            provisionCommand,
	}
}
