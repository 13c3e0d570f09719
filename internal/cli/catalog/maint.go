// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package catalog

import (
	"context"
	"flag"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

var maintCommand = command.Command{
	Synopsis: "Put a node or service into maintenance mode",
	Usage:    "[-enable | -disable] [options]",
	Help: `Marks a node, or one of its services, as critical until maintenance mode is disabled, even across
restarts. DNS and queries for passing services exclude it. A server continues to vote, lead and
serve keys. Send the command to the node itself. Without -enable or -disable, it lists what is in
maintenance mode there.

  $ holdfast maint -enable -reason "new disk"
  $ holdfast maint
  $ holdfast maint -disable
  $ holdfast maint -enable -service web`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewNodeTarget(env, flags)
		enable := flags.Bool("enable", false, "enable maintenance mode")
		disable := flags.Bool("disable", false, "disable maintenance mode")
		reason := flags.String("reason", "", "with -enable: the reason, as free `text`")
		service := flags.String("service", "", "`ID` of a service on the node (default: the whole node)")
		show := command.Show(t, flags, func(ctx context.Context, c *api.Client) ([]api.HealthCheck, error) { return c.Maintenance(ctx) }, func(out io.Writer, all []api.HealthCheck) error {
			for _, check := range all {
				if check.ServiceID == "" {
					printable.Fprintf(out, "Node:\n  Name:   %s\n  Reason: %s\n\n", check.Node, check.Notes)
				} else {
					printable.Fprintf(out, "Service:\n  ID:     %s\n  Reason: %s\n\n", check.ServiceID, check.Notes)
				}
			}
			return nil
		})
		return func(ctx context.Context, args []string) error {
			switch {
			case *enable && *disable:
				return command.Usage("-enable and -disable are mutually exclusive")
			case *reason != "" && !*enable:
				return command.Usage("-reason requires -enable")
			case *service != "" && !*enable && !*disable:
				return command.Usage("-service requires -enable or -disable")
			case len(t.Addrs()) > 1:
				return command.Usage("specify exactly one node with -http-addr: the node under maintenance")
			case !*enable && !*disable:
				return show(ctx, args)
			}
			maintain := t.Action(func(ctx context.Context, c *api.Client) error { return c.Maintain(ctx, *service, *enable, *reason) })
			if err := maintain(ctx, args); err != nil {
				return err
			}
			state := "disabled"
			if *enable {
				state = "enabled"
			}
			if *service == "" {
				printable.Fprintf(env.Stdout, "Node maintenance is now %s\n", state)
			} else {
				printable.Fprintf(env.Stdout, "Service maintenance is now %s for %q\n", state, *service)
			}
			return nil
		}
	},
}
