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
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

var agentReplaceStoreCommand = command.Command{
	Synopsis: "Recreate a lost store in its directory",
	Usage:    "[-dir DIR] PATH",
	Help: `Creates an empty store in the directory PATH to replace a lost one. The server rejoins as a new
member, replicates the data from the others, and then becomes a voter.

Use it for a store whose disk the agent does not manage: the agent cannot tell a lost disk from an
unmounted one. Acknowledged writes are on the other servers. It is refused if none of them is a
voter, or if the directory is not empty. Run it on one node at a time, and wait until holdfast node
status shows the server as a voter.

  $ sudo holdfast agent replace-store /srv/holdfast/data1/store`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		dir := flags.String("dir", units.DefaultDir, "the node's `directory`")
		return func(_ context.Context, args []string) error {
			if len(args) != 1 || !filepath.IsAbs(args[0]) {
				return command.Usage("expected one absolute PATH")
			}
			opts := agent.Options{Dir: *dir, Systemd: *dir == units.DefaultDir, Logger: hclog.NewNullLogger()}
			id, err := agent.ReplaceStore(opts, filepath.Clean(args[0]))
			if err != nil {
				return err
			}
			fmt.Fprintf(env.Stdout, "Created the store %s. The agent starts the engine with it within seconds.\n", id)
			return nil
		}
	},
}
