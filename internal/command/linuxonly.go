// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"context"
	"flag"
	"runtime"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// LinuxOnly returns what takes the place of a command and its subcommands on other systems. Its help and its error both say
// that subject requires Linux, and what to do next.
func LinuxOnly(synopsis, subject, next string) Command {
	err := &problem.Cause{What: "the command is not available here", Why: subject + " requires Linux, and this is " + runtime.GOOS, Next: next}
	return Command{
		Synopsis: synopsis + " (Linux only)",
		Help:     "This command is not available here: " + err.Why + ".\n" + next,
		Define: func(*Env, *flag.FlagSet) Action {
			return func(context.Context, []string) error { return err }
		},
		unavailable: err,
	}
}
