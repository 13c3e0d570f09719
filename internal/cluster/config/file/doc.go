// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package file reads a cluster's configuration from an HCL or JSON file, for use without Terraform. The file has the
// attributes of a holdfast_cluster, with the same names, nesting and defaults. Problems are reported together, each
// with its line and attribute.
//
// A file is parsed into a textfile.Value (tree.go), decoded into the types of package config (fill.go), and then
// validated by config.Validate.
//
// HCL is parsed by the same library as the engine's configuration. That library does not evaluate expressions, so
// Terraform expressions are rejected rather than treated as literal text.
package file
