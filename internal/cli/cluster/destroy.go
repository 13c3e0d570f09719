// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var clusterDestroyCommand = command.Command{
	Synopsis: "Destroy a cluster and all its data",
	Usage:    "[options] FILE",
	Help: `Stops the cluster and removes its disks and everything created for it. ALL DATA IS LOST. It first
prompts for the name of the cluster.

It is refused until deletion_protection = false has been applied. If Terraform manages the cluster,
destroy it with Terraform.

  $ holdfast cluster destroy cluster.hcl`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		var o fileOptions
		o.access.Define(flags)
		o.env = env
		approval := command.NewApproval(env, flags, command.RefuseUnattended)
		return func(ctx context.Context, args []string) error {
			c, _, err := o.read(args)
			if err != nil {
				return err
			}
			s, err := c.Observe(ctx)
			if err != nil {
				return err
			}
			if s.ID == "" {
				fmt.Fprintf(env.Stdout, "No cluster exists in %s.\n", c.Want.Location)
				return nil
			}
			if p := c.CheckDestroy(s); p != nil {
				return p
			}
			effect := fmt.Sprintf("The cluster %s (%s) in %s will be destroyed with all its data: nodes %s.", c.Want.Name, s.ID, c.Want.Location, strings.Join(s.Names(), ", "))
			if err := approval.Confirm(command.Question{Effects: []string{effect}, Text: "Type its name to destroy it.", Answer: c.Want.Name}); err != nil {
				return err
			}
			ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
			defer stop()
			err = c.Destroy(ctx, s, env.Progress())
			if errors.Is(err, platform.ErrNotErased) {
				fmt.Fprint(env.Stderr, problem.Text("Warning", problem.Of(err)))
				return nil
			}
			if err != nil {
				return err
			}
			fmt.Fprintf(env.Stdout, "Destroyed the cluster %s and all its data.\n", c.Want.Name)
			return nil
		}
	},
}
