// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"context"
	"flag"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

var monitorCommand = command.Command{
	Synopsis: "Stream the log of a node",
	Usage:    "[options]",
	Help: `Streams the log of the queried node until the command is interrupted or the node stops.

  $ holdfast monitor
  $ holdfast monitor -log-level debug -http-addr 127.0.0.1:8500`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		level := flags.String("log-level", "info", "minimum log `level`: trace, debug, info, warn or error")
		asJSON := flags.Bool("log-json", false, "print each line as JSON")
		return command.WithoutArgs(func(ctx context.Context) error {
			cfg, err := t.Config()
			if err != nil {
				return err
			}
			cfg.Addresses = t.Addrs()
			c, err := api.New(cfg)
			if err != nil {
				return command.Usage("%w", err)
			}
			defer c.Close()
			lines, err := c.Monitor(ctx, *level, *asJSON)
			if err != nil {
				return err
			}
			defer func() { _ = lines.Close() }() // it was only read
			if _, err := io.Copy(env.Stdout, lines); ctx.Err() == nil {
				return err
			}
			return nil
		})
	},
}
