// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package cluster implements `holdfast cluster`: plan, apply, status and destroy from a configuration file, without
// Terraform.
package cluster

import "github.com/holdfastdb/terraform-provider-holdfast/internal/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"cluster":         {Synopsis: "Create, update and destroy a cluster from a configuration file", Help: clusterHelp},
		"cluster apply":   clusterApplyCommand,
		"cluster destroy": clusterDestroyCommand,
		"cluster plan":    clusterPlanCommand,
		"cluster status":  clusterStatusCommand,
	}
}
