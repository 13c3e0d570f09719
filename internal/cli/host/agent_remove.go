// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package host

import (
	"context"
	"flag"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agent"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

var agentRemoveCommand = command.Command{
	Synopsis: "Undo install and provision on this node",
	Usage:    "-cluster-id ID [-keep-data]",
	Help: `ALL DATA OF THE NODE IS LOST, unless you specify -keep-data. Stops and disables the agent and the
engine, unmounts the node's disks, wipes the signatures of the file systems that provably belong to
this node, and removes units, configuration and records. The cluster is not notified: remove the
server from it first.

The cluster ID is required. The command fails without changes if the node belongs to another
cluster, a foreign file system is mounted on one of its mount points, one of its disks has another
cluster's store, or records exist but no claim or spec identifies their cluster. It is idempotent:
run it again after an interruption. This binary, the engine's user, its logs and the mount points
remain, and sysctl values last until the next boot.

  $ sudo holdfast agent remove -cluster-id 6f2d1c9e-7a53-4c1e-9a55-0f5b3d1c2e4f`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		id := flags.String("cluster-id", "", "`ID` of the node's cluster (required)")
		keep := flags.Bool("keep-data", false, "unmount the file systems without wiping them")
		return command.WithoutArgs(func(ctx context.Context) error {
			if *id == "" {
				return command.Usage("-cluster-id ID is required")
			}
			if err := needRoot("removing a node"); err != nil {
				return err
			}
			return agent.Remove(ctx, agent.Removal{ClusterID: *id, Dir: units.DefaultDir, KeepData: *keep,
				Report: func(text string) { fmt.Fprintln(env.Stdout, text) }})
		})
	},
}
