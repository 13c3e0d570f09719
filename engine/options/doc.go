// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package options defines the engine options that users set. Each has a single type that is used from the Terraform
// configuration, through the node's spec and the engine's configuration file, to node.Config.
//
// Each type fills in its own defaults (WithDefaults) and has a single validation (Validate), which Terraform's plan,
// the host agent and the engine all run. A field has the same name in JSON, HCL and Terraform.
//
// A new field must be omitted from JSON while it is unset (omitempty), for two reasons. Older versions reject unknown
// fields. And the hash of the configuration, from which an agent decides whether to restart its engine, must not
// change.
package options
