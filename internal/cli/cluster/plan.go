// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"flag"
	"fmt"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/manage"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var clusterPlanCommand = command.Command{
	Synopsis: "Show the changes that apply would make",
	Usage:    "[options] FILE",
	Help: `Compares the cluster with the file, without changing anything. It shows the differences, each
disruptive step with the failure tolerance during it, and each refused change with a safe
alternative.

Exit status: 0, or 1 if the plan has errors. With -detailed-exitcode, 0 means no changes and 2 means
changes, as in Terraform, and the status is 1 if there is only drift that no apply can repair.

  $ holdfast cluster plan cluster.hcl
  $ holdfast cluster plan -detailed-exitcode -json cluster.json`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		var o fileOptions
		o.define(env, flags)
		detailed := flags.Bool("detailed-exitcode", false, "exit with status 2 if there are changes")
		return func(ctx context.Context, args []string) error {
			c, p, err := o.planOf(ctx, args)
			if err != nil {
				return err
			}
			if err := o.show(c, p); err != nil {
				return err
			}
			switch {
			case len(p.Errors) > 0:
				return command.ExitCode(command.ExitFailed)
			case *detailed && p.Action != manage.None:
				return command.ExitCode(exitChanges)
			case *detailed && p.Overridden:
				return command.ExitCode(command.ExitFailed)
			}
			return nil
		}
	},
}

// exitChanges is the exit status of a plan with changes under -detailed-exitcode, as in Terraform.
const exitChanges = 2

// plannedCluster is what -json prints.
type plannedCluster struct {
	Cluster  string `json:"cluster"`
	Location string `json:"location"`
	*manage.Plan
}

// show prints a plan; its errors go to standard error.
func (o *fileOptions) show(c *manage.Cluster, p *manage.Plan) error {
	if o.asJSON {
		return command.PrintJSON(o.env.Stdout, plannedCluster{c.Want.Name, c.Want.Location.String(), p})
	}
	printPlan(o.env.Stdout, c, p)
	for _, e := range p.Errors {
		fmt.Fprintln(o.env.Stderr)
		o.env.PrintError(e)
	}
	return nil
}

func printPlan(out io.Writer, c *manage.Cluster, p *manage.Plan) {
	if len(p.Changes) > 0 {
		fmt.Fprintf(out, "Cluster %s, %s:\n\n", c.Want.Name, c.Want.Location)
		for _, line := range p.Summary {
			fmt.Fprintf(out, "  %s\n", line)
		}
		fmt.Fprintln(out)
	}
	for _, w := range p.Warnings {
		fmt.Fprintf(out, "%s\n", problem.Text("Warning", w))
	}
	switch n := len(p.Changes); {
	case len(p.Errors) > 0:
	case p.Action == manage.None && p.Overridden:
		fmt.Fprintf(out, "No changes, but the cluster %s has drift that no apply can repair.\n", c.Want.Name)
	case p.Action == manage.None:
		fmt.Fprintf(out, "No changes. The cluster %s matches the configuration.\n", c.Want.Name)
	case n == 1:
		fmt.Fprintln(out, "Plan: 1 change.")
	default:
		fmt.Fprintf(out, "Plan: %d changes.\n", n)
	}
}
