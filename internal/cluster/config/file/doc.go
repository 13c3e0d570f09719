// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package file reads the configuration of a cluster from a file, for people without Terraform. It
// has the attributes of a holdfast_cluster, with the same names, nesting and defaults, as HCL or as
// JSON. What is wrong with a file is told all at once, with line and attribute.
//
// A file is parsed into a textfile.Value (tree.go), decoded into the types of package config (fill.go),
// and then validated (check.go).
//
// HCL is read by the library that reads the engine's configuration. It knows no expressions, so what Terraform would
// compute is refused and never taken for text.
package file
