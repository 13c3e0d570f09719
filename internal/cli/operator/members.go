// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"cmp"
	"context"
	"flag"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

var membersCommand = command.Command{
	Synopsis: "List the members of a cluster",
	Usage:    "[options]",
	Help: `Lists the servers and client nodes that the queried node knows through gossip, with their status in
the raft configuration. Gossip never changes that configuration, so the two can differ; each
difference is reported with a remedy.

  $ holdfast members
  $ holdfast members -detailed
  $ holdfast members -status 'failed|left'
  $ holdfast members -wan                  servers of all datacenters`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		detailed := flags.Bool("detailed", false, "show the tags of each node")
		wan := flags.Bool("wan", false, "list the servers of all datacenters")
		status := flags.String("status", ".*", "list only nodes whose status matches this regular `expression`")
		asJSON := flags.Bool("json", false, "print JSON")
		return command.WithoutArgs(func(ctx context.Context) error {
			wanted, err := regexp.Compile("^(?:" + *status + ")$")
			if err != nil {
				return command.Usage("-status=%s: %w", *status, err)
			}
			c, ctx, done, err := t.Client(ctx)
			if err != nil {
				return err
			}
			defer done()
			members, err := c.Members(ctx, *wan)
			if err != nil {
				return err
			}
			if env.Profile.Has(profile.ConsulOutput) && !*asJSON {
				return printConsulMembers(env.Stdout, members, *status, *detailed)
			}
			var servers []api.RaftServer
			var differences []api.Problem
			if !*wan {
				conf, err := c.RaftConfiguration(ctx, "")
				if err != nil {
					return err
				}
				servers, differences = conf.Servers, api.Differences(conf.Servers, members)
			}
			members = slices.DeleteFunc(members, func(m api.Member) bool { return !wanted.MatchString(m.StatusText()) })
			slices.SortFunc(members, func(a, b api.Member) int { return strings.Compare(a.Name, b.Name) })
			if *asJSON {
				return command.PrintJSON(env.Stdout, membersJSON(members, servers, differences))
			}
			if err := printMembers(env, members, servers, *detailed); err != nil {
				return err
			}
			for _, d := range differences {
				printable.Fprintf(env.Stdout, "\n%s: %s.\n  %s.\n", d.What, d.Why, strings.TrimSuffix(d.Next, "."))
			}
			return nil
		})
	},
}

// raftRole returns a node's role in the raft configuration, or "-" if it is not listed. A non-voter is shown as "follower".
func raftRole(servers []api.RaftServer, node string) string {
	i := slices.IndexFunc(servers, func(s api.RaftServer) bool { return s.Node == node })
	switch {
	case i < 0:
		return "-"
	case servers[i].Leader:
		return "leader"
	case servers[i].Voter:
		return "voter"
	}
	return "follower"
}

func kindOf(m *api.Member) string {
	if m.Server() {
		return "server"
	}
	return "client"
}

func printMembers(env *command.Env, members []api.Member, servers []api.RaftServer, detailed bool) error {
	w := command.NewTable(env.Stdout)
	if detailed {
		w.Row("Node", "Address", "Status", "Raft", "Tags")
	} else {
		w.Row("Node", "Address", "Status", "Type", "Raft", "Build", "DC")
	}
	for i := range members {
		m := &members[i]
		if !detailed {
			w.Printf("%s\t%s\t%s\t%s\t%s\t%s\t%s\n", m.Name, m.Address(), m.StatusText(), kindOf(m), raftRole(servers, m.Name), cmp.Or(m.Tags["build"], "-"), m.Tags["dc"])
			continue
		}
		w.Printf("%s\t%s\t%s\t%s\t%s\n", m.Name, m.Address(), m.StatusText(), raftRole(servers, m.Name), tagsOf(m))
	}
	return w.Flush()
}

func tagsOf(m *api.Member) string {
	var tags []string
	for k, v := range m.Tags {
		tags = append(tags, k+"="+v)
	}
	slices.Sort(tags)
	return strings.Join(tags, ",")
}

type memberJSON struct {
	Name    string            `json:"name"`
	Address string            `json:"address"`
	Status  string            `json:"status"`
	Type    string            `json:"type"`
	Raft    string            `json:"raft"`
	Source  string            `json:"source"`
	Tags    map[string]string `json:"tags"`
}

func membersJSON(members []api.Member, servers []api.RaftServer, differences []api.Problem) any {
	out := struct {
		Members     []memberJSON  `json:"members"`
		Differences []api.Problem `json:"differences"`
	}{[]memberJSON{}, append([]api.Problem{}, differences...)}
	for i := range members {
		m := &members[i]
		out.Members = append(out.Members, memberJSON{m.Name, m.Address(), m.StatusText(), kindOf(m), raftRole(servers, m.Name), cmp.Or(m.Source, "gossip"), m.Tags})
	}
	return out
}
