// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package manage creates and changes a cluster from its configuration alone. Instead of keeping a state as Terraform
// does, it reads the current state from the machines, compares it with the configuration, and applies the difference.
//
// Plans and applies match Terraform's, because both use packages plan and run. The platform records which owner manages
// a cluster, and all configuration files share one owner ID. A plan can therefore report that it adopts a cluster from
// a Terraform state, and that state detects the adoption from the record.
package manage
