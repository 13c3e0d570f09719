// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package cli is the command line of the holdfast binary. The commands are in the packages under internal, one
// package per subject; internal/command is the framework that they share.
//
// Data goes to standard output, messages to standard error. Commands that print a table print JSON with -json.
// The exit code is 0 on success, 1 on failure, 2 for a usage error and 78 for an invalid engine configuration.
//
// Flags follow the standard flag package (-name and --name are the same) and may appear before or after arguments.
package cli
