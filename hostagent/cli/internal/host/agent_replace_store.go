// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package host

import (
	"context"
	"flag"
	"fmt"
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agent"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/cli/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
)

var agentReplaceStoreCommand = command.Command{
	Synopsis: "Recreate a lost store in its directory",
	Usage:    "[-dir DIR] PATH",
	Help: `Makes an empty store in the directory PATH, in the place of the one that was there. The
server joins its cluster as a new one, gets the data from the others, and votes once it has it.

It is for a store in a directory of which the agent does not know the disk: missing, it may only
not be mounted, and nobody but you can say that it is lost. What was acknowledged is on the other
servers; where none of them votes it is refused, and so is a directory with anything in it. Do
it on one node at a time, and wait until holdfast node status shows that its server votes.

  $ sudo holdfast agent replace-store /srv/holdfast/data1/store`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		dir := flags.String("dir", units.DefaultDir, "the node's `directory`")
		return func(_ context.Context, args []string) error {
			if len(args) != 1 || !filepath.IsAbs(args[0]) {
				return command.Usage("one PATH is needed, from / on")
			}
			opts := agent.Options{Dir: *dir, Systemd: *dir == units.DefaultDir, Logger: hclog.NewNullLogger()}
			id, err := agent.ReplaceStore(opts, filepath.Clean(args[0]))
			if err != nil {
				return err
			}
			fmt.Fprintf(env.Stdout, "Made the store %s. The agent starts the engine with it within seconds.\n", id)
			return nil
		}
	},
}
