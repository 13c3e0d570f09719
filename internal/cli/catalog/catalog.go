// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package catalog

import (
	"context"
	"flag"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

const catalogHelp = `List the datacenters, nodes and services in the catalog.

  $ holdfast catalog nodes
  $ holdfast catalog services -tags`

var catalogDatacentersCommand = command.Command{
	Synopsis: "List datacenters",
	Usage:    "[options]",
	Help: `Lists the known datacenters.

  $ holdfast catalog datacenters`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		return command.Show(t, flags, func(ctx context.Context, c *api.Client) ([]string, error) { return c.Datacenters(ctx) }, func(out io.Writer, all []string) error {
			fmt.Fprintln(out, strings.Join(all, "\n"))
			return nil
		})
	},
}

var catalogNodesCommand = command.Command{
	Synopsis: "List the nodes in the catalog",
	Usage:    "[options]",
	Help: `Lists the nodes in the catalog: cluster members and externally registered nodes. For the health of
the members, see holdfast status.

  $ holdfast catalog nodes
  $ holdfast catalog nodes -service consul
  $ holdfast catalog nodes -node-meta rack=r1
  $ holdfast catalog nodes -detailed`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		t.DefinePartition(flags)
		service := flags.String("service", "", "list only nodes that provide this `service`")
		near := flags.String("near", "", "sort by round-trip time from this `node`; _agent is the queried node")
		var only api.Choice
		flags.Func("node-meta", "list only nodes with this `key=value` in their metadata; may be repeated", pairInto(&only.NodeMeta))
		if env.Profile.Has(profile.ConsulFlags) {
			flags.StringVar(&only.Filter, "filter", "", "list only nodes that match this `expression`; not with -service")
		}
		detailed := flags.Bool("detailed", false, "show full IDs, tagged addresses and metadata")
		return command.Show(t, flags, func(ctx context.Context, c *api.Client) ([]api.Node, error) {
			if *service == "" {
				all, _, err := c.Nodes(ctx, api.Read{Partition: t.Partition, Near: *near, Only: &only})
				return append([]api.Node{}, all...), err
			}
			if only.Filter != "" {
				return nil, command.Usage("-filter and -service are mutually exclusive")
			}
			entries, _, err := c.Service(ctx, *service, false, api.Read{Partition: t.Partition, Near: *near, Only: &only})
			nodes := []api.Node{}
			for i := range entries {
				if i == 0 || entries[i].Node.Node != entries[i-1].Node.Node {
					nodes = append(nodes, entries[i].Node)
				}
			}
			return nodes, err
		}, func(out io.Writer, all []api.Node) error {
			if env.Profile.Has(profile.ConsulOutput) {
				return printConsulNodes(env, all, *detailed)
			}
			heading := []string{"NODE", "ID", "ADDRESS", "DC"}
			if *detailed {
				heading = append(heading, "TAGGED ADDRESSES", "META")
			}
			w := command.NewTable(out, heading...)
			for _, n := range all {
				if !*detailed {
					w.Printf("%s\t%s\t%s\t%s\n", n.Node, command.OrDash(n.ID[:min(8, len(n.ID))]), command.OrDash(n.Address), n.Datacenter)
					continue
				}
				w.Printf("%s\t%s\t%s\t%s\t%s\t%s\n", n.Node, command.OrDash(n.ID), command.OrDash(n.Address), n.Datacenter, command.OrDash(pairsOf(n.TaggedAddresses)), command.OrDash(pairsOf(n.Meta)))
			}
			return w.Flush()
		})
	},
}

// pairsOf formats a map as comma-separated key=value pairs, sorted by key.
func pairsOf(m map[string]string) string {
	pairs := make([]string, 0, len(m))
	for _, name := range slices.Sorted(maps.Keys(m)) {
		pairs = append(pairs, name+"="+m[name])
	}
	return strings.Join(pairs, ", ")
}

var catalogServicesCommand = command.Command{
	Synopsis: "List the services in the catalog",
	Usage:    "[options]",
	Help: `Lists the names of the services in the catalog.

  $ holdfast catalog services
  $ holdfast catalog services -tags`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		t.DefinePartition(flags)
		node := flags.String("node", "", "list only the services of this `node`")
		var only api.Choice
		if env.Profile.Has(profile.ConsulFlags) {
			flags.Func("node-meta", "list only the services of nodes with this `key=value`; may be repeated", pairInto(&only.NodeMeta))
		}
		tags := flags.Bool("tags", false, "show the tags of each service")
		return command.Show(t, flags, func(ctx context.Context, c *api.Client) (map[string][]string, error) {
			if *node == "" {
				all, _, err := c.ServiceNames(ctx, api.Read{Partition: t.Partition, Only: &only})
				return all, err
			}
			if len(only.NodeMeta) > 0 {
				return nil, command.Usage("-node and -node-meta are mutually exclusive")
			}
			services, _, err := c.NodeServices(ctx, *node, api.Read{Partition: t.Partition})
			all := map[string][]string{}
			for _, s := range services {
				all[s.Service] = append(all[s.Service], s.Tags...)
			}
			return all, err
		}, func(out io.Writer, all map[string][]string) error {
			if *tags && env.Profile.Has(profile.ConsulOutput) {
				printConsulTags(out, all)
				return nil
			}
			w := command.NewTable(out)
			for _, name := range slices.Sorted(maps.Keys(all)) {
				if *tags {
					w.Printf("%s\t%s\n", name, strings.Join(all[name], ","))
				} else {
					w.Row(name)
				}
			}
			return w.Flush()
		})
	},
}
