// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package cli runs the holdfast command line inside another program. The commands are in internal/cli.
package cli

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli"
)

// Env is the environment in which a command runs.
type Env = cli.Env

// Run runs one command line and returns its exit code.
func Run(ctx context.Context, args []string, env Env) int { return cli.Run(ctx, args, env) }
