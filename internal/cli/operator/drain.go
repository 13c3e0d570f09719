// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"context"
	"flag"
	"io"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

var drainCommand = command.Command{
	Synopsis: "Take a node out of its load balancer",
	Usage:    "[-for DURATION | -cancel] [options]",
	Help: `Makes a node fail its readiness checks and close each connection after the next response. The node
keeps serving. The drain expires after the duration, or when the engine restarts. Send the command
to the node itself, and wait until the load balancer has noticed before you stop it. An apply does
this automatically. Without -for or -cancel, it shows what the load balancer's health checks see.

  $ holdfast operator drain -for 10m
  $ holdfast operator drain
  $ holdfast operator drain -cancel`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewNodeTarget(env, flags)
		duration := flags.Duration("for", 0, "drain the node for this `duration`, at most 24h")
		cancel := flags.Bool("cancel", false, "cancel the drain")
		show := command.Show(t, flags, func(ctx context.Context, c *api.Client) (*api.LoadBalancer, error) {
			s, err := c.Stores(ctx)
			return s.LoadBalancer, err
		}, func(out io.Writer, lb *api.LoadBalancer) error {
			if lb == nil {
				printable.Fprintf(out, "The node has no load_balancer.health_port.\n")
				return nil
			}
			printable.Fprintf(out, "State:            %s for %v\nHealth port:      %d\nChecked recently: %t\n",
				lb.State, (time.Duration(lb.StateMS) * time.Millisecond).Round(time.Second), lb.HealthPort, lb.Checked)
			return nil
		})
		return func(ctx context.Context, args []string) error {
			change, done := func(ctx context.Context, c *api.Client) error { return c.Drain(ctx, *duration) }, "The node is draining for "+duration.String()
			switch {
			case *duration != 0 && *cancel:
				return command.Usage("-for and -cancel are mutually exclusive")
			case *duration < 0 || *duration > api.MaxDrain:
				return command.Usage("-for must be positive and at most 24h")
			case len(t.Addrs()) > 1:
				return command.Usage("specify exactly one node with -http-addr: the node to drain")
			case *cancel:
				change, done = func(ctx context.Context, c *api.Client) error { return c.CancelDrain(ctx) }, "The node is not draining"
			case *duration == 0:
				return show(ctx, args)
			}
			if err := t.Action(change)(ctx, args); err != nil {
				return err
			}
			printable.Fprintf(env.Stdout, "%s\n", done)
			return nil
		}
	},
}
