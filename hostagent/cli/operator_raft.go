// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cli

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/store"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

var removePeerCommand = command{
	synopsis: "Remove a server from the raft configuration",
	usage:    "[options] -id ID",
	help: `Removes a permanently lost server from every partition, or only from the one that -partition names.
It is refused if the remaining servers have no quorum, and for a leader: run transfer-leader first.

The engine of a removed server exits, and its store cannot rejoin. Servers that Terraform
or a file of holdfast cluster names are removed there, with their machines and disks.

  $ holdfast operator raft list-peers
  $ holdfast operator raft remove-peer -id c`,
	make: func(env *Env, flags *flag.FlagSet) func(context.Context, []string) error {
		s := newServerCall(env, flags, "`ID` of the server, or the name of its node; needed")
		flags.Lookup("partition").Usage = "`name` of the partition (default: all partitions)"
		return func(ctx context.Context, args []string) error {
			if *s.id == "" {
				return usage("-id ID is needed")
			}
			if err := noArgs(args); err != nil {
				return err
			}
			return s.remove(ctx)
		}
	},
}

var transferLeaderCommand = command{
	synopsis: "Have another server lead a partition",
	usage:    "[options] [-id ID]",
	help: `Hands leadership over, before maintenance for one. Without -id it goes to the voter that has most of
the log. It is refused where that one does not answer, or lacks what was acknowledged. Clients
notice a pause of some milliseconds.

  $ holdfast operator raft transfer-leader
  $ holdfast operator raft transfer-leader -id b -partition default`,
	make: func(env *Env, flags *flag.FlagSet) func(context.Context, []string) error {
		s := newServerCall(env, flags, "`ID` of the server that is to lead, or the name of its node")
		return func(ctx context.Context, args []string) error {
			if err := noArgs(args); err != nil {
				return err
			}
			return s.transfer(ctx)
		}
	},
}

// serverCall is a request about one server that only the leader takes.
type serverCall struct {
	target

	id     *string
	asJSON *bool
}

func newServerCall(env *Env, flags *flag.FlagSet, id string) *serverCall {
	s := &serverCall{}
	s.define(env, flags)
	s.definePartition(flags)
	s.id = flags.String("id", "", id)
	s.asJSON = flags.Bool("json", false, "print JSON")
	return s
}

// A raftGroup is a partition as its leader reports it.
type raftGroup struct {
	partition string
	leader    string // HTTP address
	servers   []api.RaftServer
}

// find returns the server with an ID or node name.
func (g *raftGroup) find(id string) (api.RaftServer, bool) {
	i := slices.IndexFunc(g.servers, func(r api.RaftServer) bool { return r.ID == id || r.Node == id })
	if i < 0 {
		return api.RaftServer{}, false
	}
	return g.servers[i], true
}

// serverResult is the JSON output. Server and Partition describe the first of Partitions.
type serverResult struct {
	Server     string   `json:"server"`
	Partition  string   `json:"partition"`
	Partitions []string `json:"partitions,omitempty"`
}

func (s *serverCall) unknownServer() error {
	return &agentapi.Error{What: "nothing was changed", Why: fmt.Sprintf("there is no server %q", *s.id), Next: "`holdfast operator raft list-peers` lists them."}
}

func (s *serverCall) transfer(ctx context.Context) error {
	groups, err := s.groups(ctx, cmp.Or(s.partition, "default"))
	if err != nil {
		return err
	}
	g := groups[0]
	to, ok := g.find(*s.id)
	if !ok && *s.id != "" {
		return s.unknownServer()
	}
	if !to.Leader {
		if err := s.at(ctx, g.leader, func(ctx context.Context, c *api.Client) error { return c.TransferLeader(ctx, g.partition, to.ID) }); err != nil {
			return err
		}
	}
	if *s.asJSON {
		return printJSON(s.env.Stdout, serverResult{Server: to.ID, Partition: g.partition})
	}
	fmt.Fprintf(s.env.Stdout, "Success! %s leads the partition %s\n", cmp.Or(to.ID, "another server"), g.partition)
	return nil
}

// remove removes a node's server from each partition that has one. After a failure it can be run again.
func (s *serverCall) remove(ctx context.Context) error {
	groups, err := s.groups(ctx, s.partition)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(groups, func(g raftGroup) bool { _, ok := g.find(*s.id); return ok }) {
		return s.alreadyRemoved(ctx, groups[0].leader)
	}
	node, _, _ := strings.Cut(*s.id, ".") // a node that joined later has a different ID in each partition
	for i := range groups {
		if server, _ := groups[i].find(node); server.Leader { // refused, so it goes first and nothing is changed
			groups[0], groups[i] = groups[i], groups[0]
		}
	}
	var result serverResult
	for _, g := range groups {
		server, ok := g.find(node)
		if !ok {
			continue
		}
		if err := s.at(ctx, g.leader, func(ctx context.Context, c *api.Client) error { return c.RemoveServer(ctx, g.partition, server.ID) }); err != nil {
			return fmt.Errorf("partition %s: %w", g.partition, err)
		}
		result = serverResult{cmp.Or(result.Server, server.ID), cmp.Or(result.Partition, g.partition), append(result.Partitions, g.partition)}
		if !*s.asJSON {
			fmt.Fprintf(s.env.Stdout, "Success! %s was removed from the partition %s\n", server.ID, g.partition)
		}
	}
	if *s.asJSON {
		return printJSON(s.env.Stdout, result)
	}
	return nil
}

// alreadyRemoved succeeds for a known node and an explicit partition. Scripts for versions that removed a server from
// one partition at a time name the others after the default one.
func (s *serverCall) alreadyRemoved(ctx context.Context, address string) error {
	return s.at(ctx, address, func(ctx context.Context, c *api.Client) error {
		node, _, _ := strings.Cut(*s.id, ".")
		members, err := c.Members(ctx, false)
		switch {
		case err != nil || cmp.Or(s.partition, "default") == "default" || !slices.ContainsFunc(members, func(m api.Member) bool { return m.Name == node }):
			return s.unknownServer()
		case *s.asJSON:
			return printJSON(s.env.Stdout, serverResult{Server: *s.id, Partition: s.partition})
		}
		fmt.Fprintf(s.env.Stdout, "Nothing to do: %s is not a server of the partition %s\n", *s.id, s.partition)
		return nil
	})
}

// at sends a request to the node at an address.
func (s *serverCall) at(ctx context.Context, address string, request func(context.Context, *api.Client) error) error {
	to := s.target
	to.addresses = words{address}
	c, ctx, done, err := to.client(ctx)
	if err != nil {
		return err
	}
	defer done()
	return request(ctx, c)
}

// groups queries the leader of a partition, or of every partition if it is empty.
func (s *serverCall) groups(ctx context.Context, partition string) ([]raftGroup, error) {
	cfg, err := s.config()
	if err != nil {
		return nil, err
	}
	nodes := lookAround(ctx, s.list(), cfg)
	groups := []raftGroup{{partition: cmp.Or(partition, "default")}}
	addresses := map[string]string{} // of the nodes that responded
	for _, n := range nodes {
		if n.NodeStores == nil {
			continue
		}
		addresses[n.Name] = n.Address
		for partition == "" && len(groups) < len(n.Stores) {
			groups = append(groups, raftGroup{partition: store.PartitionName(len(groups))})
		}
	}
	if len(addresses) == 0 {
		return nil, fmt.Errorf("%w: %s", api.ErrNotReached, firstError(nodes))
	}
	for i := range groups {
		g := &groups[i]
		if g.leader = addresses[leaders(nodes)[g.partition]]; g.leader == "" {
			return nil, &agentapi.Error{
				What: "nothing was changed", Why: "the leader of the partition " + g.partition + " was not found among the nodes that respond",
				Next: "Specify its address with -http-addr, or select a partition with -partition; `holdfast node status` shows the leaders.",
			}
		}
		err := s.at(ctx, g.leader, func(ctx context.Context, c *api.Client) error {
			conf, err := c.RaftConfiguration(ctx, g.partition)
			g.servers = conf.Servers
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return groups, nil
}
