// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package catalog

import (
	"context"
	"flag"
	"fmt"
	"strings"

	"github.com/hashicorp/serf/coordinate"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var rttCommand = command.Command{
	Synopsis: "Estimate the round-trip time between two nodes",
	Usage:    "[options] NODE [NODE]",
	Help: `Estimates the round-trip time between two nodes from gossip measurements. The second node defaults
to the queried node.

  $ holdfast rtt a
  $ holdfast rtt a b
  $ holdfast rtt -wan a.dc1 b.dc2`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		wan := flags.Bool("wan", false, "estimate between servers of two datacenters, each specified as NODE.DATACENTER")
		return func(ctx context.Context, args []string) error {
			if len(args) < 1 || len(args) > 2 {
				return command.Usage("expected one or two node names")
			}
			c, ctx, done, err := t.Client(ctx)
			if err != nil {
				return err
			}
			defer done()
			if len(args) == 1 {
				node, datacenter, err := c.Here(ctx)
				if err != nil {
					return err
				}
				if *wan {
					node += "." + datacenter
				}
				args = append(args, node)
			}
			source, where := "LAN", c.Coordinates
			if *wan {
				source, where = "WAN", c.FarCoordinates
			}
			all, err := where(ctx)
			if err != nil {
				return err
			}
			var ends [2]*coordinate.Coordinate
			for i, node := range args {
				if ends[i] = coordinateOf(all, node); ends[i] == nil {
					return &problem.Cause{What: fmt.Sprintf("no coordinates are known for node %q", node), Why: "the queried node has no measurements for it", Next: nodesKnown(all)}
				}
			}
			if !ends[0].IsCompatibleWith(ends[1]) {
				return fmt.Errorf("%s and %s cannot be compared: their coordinates are incompatible", args[0], args[1])
			}
			fmt.Fprintf(env.Stdout, "Estimated %s <-> %s rtt: %.3f ms (using %s coordinates)\n", args[0], args[1], ends[0].DistanceTo(ends[1]).Seconds()*1000, source)
			return nil
		}
	},
}

// coordinateOf returns the coordinate of a node, or nil if it is unknown.
func coordinateOf(all []api.NodeCoordinate, node string) *coordinate.Coordinate {
	for i := range all {
		if at := &all[i].Coord; strings.EqualFold(all[i].Node, node) {
			return &coordinate.Coordinate{Vec: at.Vec, Error: at.Error, Adjustment: at.Adjustment, Height: at.Height}
		}
	}
	return nil
}

func nodesKnown(all []api.NodeCoordinate) string {
	if len(all) == 0 {
		return "Try again shortly: a node that has just started has no measurements yet."
	}
	names := make([]string, len(all))
	for i := range all {
		names[i] = all[i].Node
	}
	return "Use one of " + strings.Join(names, ", ") + "."
}
