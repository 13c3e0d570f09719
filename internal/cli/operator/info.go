// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

var infoCommand = command.Command{
	Synopsis: "Show runtime statistics of a node",
	Usage:    "[options]",
	Help: `Shows runtime statistics of the queried node, with Consul's names, one per line. For the state of
the whole cluster, see holdfast status.

  $ holdfast info
  $ holdfast info | grep leader`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewNodeTarget(env, flags)
		return command.Show(t, flags, func(ctx context.Context, c *api.Client) (map[string]map[string]string, error) { return c.Stats(ctx) }, func(out io.Writer, stats map[string]map[string]string) error {
			for _, group := range slices.Sorted(maps.Keys(stats)) {
				printable.Fprintf(out, "%s:\n", group)
				for _, name := range slices.Sorted(maps.Keys(stats[group])) {
					printable.Fprintf(out, "\t%s = %s\n", name, stats[group][name])
				}
			}
			return nil
		})
	},
}

var reloadCommand = command.Command{
	Synopsis: "Reload the configuration of a node",
	Usage:    "[options]",
	Help: `Reloads the configuration files of the queried node, like SIGHUP, and reports the changes that could
not be applied, and the changed keys that need a restart. Run it for each node. A host agent reloads
its engine automatically.

  $ holdfast reload -http-addr 127.0.0.1:8500`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewNodeTarget(env, flags)
		return t.Action(func(ctx context.Context, c *api.Client) error {
			needRestart, err := c.ReloadAndReport(ctx)
			if err != nil {
				return err
			}
			fmt.Fprintln(env.Stdout, "Configuration reload triggered")
			if len(needRestart) > 0 {
				fmt.Fprintf(env.Stderr, "Warning: %v\n", &api.RestartRequiredError{Keys: needRestart})
			}
			return nil
		})
	},
}

var monitorCommand = command.Command{
	Synopsis: "Stream the log of a node",
	Usage:    "[options]",
	Help: `Streams the log of the queried node until the command is interrupted or the node stops.

  $ holdfast monitor
  $ holdfast monitor -log-level debug -http-addr 127.0.0.1:8500`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewNodeTarget(env, flags)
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
			if err := copyLog(env.Stdout, lines, *asJSON); ctx.Err() == nil {
				return err
			}
			return nil
		})
	},
}

// copyLog prints each line of a log as it arrives, escaped for a terminal.
func copyLog(out io.Writer, log io.Reader, asJSON bool) error {
	lines := bufio.NewScanner(log)
	lines.Buffer(nil, math.MaxInt)
	for lines.Scan() {
		line := lines.Text()
		if asJSON {
			line = string(printable.JSON(lines.Bytes()))
		}
		if _, err := fmt.Fprintln(out, printable.Text(line)); err != nil {
			return err
		}
	}
	return lines.Err()
}
