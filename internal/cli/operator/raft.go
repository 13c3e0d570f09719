// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nodename"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

var removePeerCommand = command.Command{
	Synopsis: "Remove a server from the raft configuration",
	Usage:    "[options] -id ID",
	Help: `Removes a permanently lost server from every partition, or only from the one that -partition names.
It is refused if the remaining servers have no quorum, and for a leader: run transfer-leader first.

The engine of a removed server exits. With discovery, it rejoins if it is started later; with a
static list, its store cannot rejoin. If Terraform or holdfast cluster manages the server, remove it
there, which also removes its machine and disks.

  $ holdfast operator raft list-peers
  $ holdfast operator raft remove-peer -id c`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		s := newServerCall(env, flags, "`ID` of the server, or the name of its node (required)")
		flags.Lookup("partition").Usage = "`name` of the partition (default: all partitions)"
		approval := command.NewApproval(env, flags, command.ProceedUnattended)
		var address string
		if env.Profile.Has(profile.ConsulFlags) {
			flags.StringVar(&address, "address", "", "`host:port` of the server, instead of -id")
		}
		return command.WithoutArgs(func(ctx context.Context) error {
			if address != "" {
				if err := s.selectAddress(ctx, address); err != nil {
					return err
				}
			}
			if *s.id == "" {
				return command.Usage("-id ID is required")
			}
			return s.remove(ctx, approval)
		})
	},
}

var transferLeaderCommand = command.Command{
	Synopsis: "Transfer leadership of a partition",
	Usage:    "[options] [-id ID]",
	Help: `Transfers leadership, for example before maintenance. Without -id, the healthiest voter is
chosen. It is refused if the target does not respond, or lags by more than 1s. Writes wait for a
few round trips.

Leader placement keeps the chosen leader for an hour, unless its network becomes slow or
leader_placement is changed.

  $ holdfast operator raft transfer-leader
  $ holdfast operator raft transfer-leader -id b -partition default`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		s := newServerCall(env, flags, "`ID` of the new leader, or the name of its node")
		return command.WithoutArgs(s.transfer)
	},
}

// serverCall is a request about one server that the leader executes.
type serverCall struct {
	command.Target

	id     *string
	asJSON *bool
}

func newServerCall(env *command.Env, flags *flag.FlagSet, id string) *serverCall {
	s := &serverCall{}
	s.Define(env, flags)
	s.DefinePartition(flags)
	s.id = flags.String("id", "", id)
	s.asJSON = flags.Bool("json", false, "print JSON")
	return s
}

// A raftGroup is a partition and the way to its leader.
type raftGroup struct {
	partition string
	address   string // HTTP address of the leader, or of the forwarder
	// forwarder is the node that passes requests on, if this machine does not reach the leader. Its servers may be stale.
	forwarder string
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
	return command.Refuse(fmt.Sprintf("server %q not found", *s.id), "`holdfast operator raft list-peers` lists the servers.")
}

func (s *serverCall) transfer(ctx context.Context) error {
	groups, err := s.groups(ctx, cmp.Or(s.Partition, "default"))
	if err != nil {
		return err
	}
	g := groups[0]
	to, ok := g.find(*s.id)
	if !ok && *s.id != "" {
		return s.unknownServer()
	}
	if !to.Leader || g.forwarder != "" { // only the leader knows that it still leads
		err := s.at(ctx, g.address, func(ctx context.Context, c *api.Client) error { return c.TransferLeader(ctx, g.partition, to.ID) })
		if err != nil && !alreadyLeads(err) {
			return err
		}
	}
	if *s.asJSON {
		return command.PrintJSON(s.Env.Stdout, serverResult{Server: to.ID, Partition: g.partition})
	}
	fmt.Fprintf(s.Env.Stdout, "Success! %s leads the partition %s\n", cmp.Or(to.ID, "another server"), g.partition)
	return nil
}

// alreadyLeads reports whether the leader has refused a transfer to itself. The refusal has no code of its own.
func alreadyLeads(err error) bool {
	refused, ok := errors.AsType[*api.Error](err)
	return ok && strings.Contains(refused.Body, "is already the leader")
}

// remove removes a node's server from each partition that has one. After a failure it can be run again.
func (s *serverCall) remove(ctx context.Context, approval *command.Approval) error {
	groups, err := s.groups(ctx, s.Partition)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(groups, func(g raftGroup) bool { _, ok := g.find(*s.id); return ok }) {
		return s.alreadyRemoved(ctx, groups[0].address)
	}
	node := nodename.OfServer(*s.id) // a node that joined later has a different ID in each partition
	for i := range groups {
		if server, _ := groups[i].find(node); server.Leader { // removing a leader is refused, so try that partition first, before anything has changed
			groups[0], groups[i] = groups[i], groups[0]
		}
	}
	if losesRoute(groups, node) {
		return command.Refuse("this machine reaches a leader only through "+node+", whose engine exits before it is removed from all partitions", "Run this on another server.")
	}
	if err := approval.Confirm(command.Question{Effects: removalEffects(groups, node), Text: "Remove this server?"}); err != nil {
		return err
	}
	var result serverResult
	for _, g := range groups {
		server, ok := g.find(node)
		if !ok {
			continue
		}
		if err := s.at(ctx, g.address, func(ctx context.Context, c *api.Client) error { return c.RemoveServer(ctx, g.partition, server.ID) }); err != nil {
			return fmt.Errorf("partition %s: %w", g.partition, err)
		}
		result = serverResult{cmp.Or(result.Server, server.ID), cmp.Or(result.Partition, g.partition), append(result.Partitions, g.partition)}
		if !*s.asJSON {
			fmt.Fprintf(s.Env.Stdout, "Success! %s was removed from the partition %s\n", server.ID, g.partition)
		}
	}
	if *s.asJSON {
		return command.PrintJSON(s.Env.Stdout, result)
	}
	return nil
}

// losesRoute reports whether a node would have to forward a request after its first removal, which makes its engine exit.
func losesRoute(groups []raftGroup, node string) bool {
	removed := false
	for _, g := range groups {
		server, ok := g.find(node)
		if ok && removed && g.forwarder == server.Node {
			return true
		}
		removed = removed || ok
	}
	return false
}

// removalEffects describes what remains of each partition without a node's server.
func removalEffects(groups []raftGroup, node string) (effects []string) {
	for _, g := range groups {
		removed, ok := g.find(node)
		if !ok {
			continue
		}
		voters := 0
		for _, s := range g.servers {
			if s.Voter && s.ID != removed.ID {
				voters++
			}
		}
		effects = append(effects, fmt.Sprintf("This removes %s from the partition %s, which then has %s.", removed.ID, g.partition, command.Count(voters, "voter")))
	}
	return append(effects, "Its engine exits. With a static list of servers, its store cannot rejoin.")
}

// alreadyRemoved handles a server that is not in the raft configuration. That is not an error if the node is a known
// member and a partition other than the default one was specified. A removal from the default partition applies to all, and
// a script may still repeat it for each of the others.
func (s *serverCall) alreadyRemoved(ctx context.Context, address string) error {
	return s.at(ctx, address, func(ctx context.Context, c *api.Client) error {
		node := nodename.OfServer(*s.id)
		members, err := c.Members(ctx, false)
		switch {
		case err != nil || cmp.Or(s.Partition, "default") == "default" || !slices.ContainsFunc(members, func(m api.Member) bool { return m.Name == node }):
			return s.unknownServer()
		case *s.asJSON:
			return command.PrintJSON(s.Env.Stdout, serverResult{Server: *s.id, Partition: s.Partition})
		}
		fmt.Fprintf(s.Env.Stdout, "Nothing to do: %s is not a server of the partition %s\n", *s.id, s.Partition)
		return nil
	})
}

// at sends a request to the node at an address.
func (s *serverCall) at(ctx context.Context, address string, request func(context.Context, *api.Client) error) error {
	to := s.Target
	to.AddrFlags = command.Strings{address}
	return to.Call(ctx, request)
}

// groups queries the leader of a partition, or of every partition if the name is empty.
func (s *serverCall) groups(ctx context.Context, partition string) ([]raftGroup, error) {
	cfg, err := s.Config()
	if err != nil {
		return nil, err
	}
	seen, err := observeCluster(ctx, s.Addrs(), cfg)
	if err != nil {
		return nil, err
	}
	groups := []raftGroup{{partition: cmp.Or(partition, "default")}}
	for _, n := range seen.nodes {
		if n.NodeStores == nil || n.cluster != seen.cluster {
			continue
		}
		for partition == "" && len(groups) < len(n.Stores) {
			groups = append(groups, raftGroup{partition: store.PartitionName(len(groups))})
		}
	}
	seen.route(ctx, groups, cfg)
	for i := range groups {
		g := &groups[i]
		if g.address == "" {
			return nil, &problem.Cause{
				What: "nothing was changed", Why: "the leader of the partition " + g.partition + " was not found among the nodes that respond",
				Next: "Specify its address with -http-addr, or select a partition with -partition; `holdfast node status` shows the leaders.",
			}
		}
		err := s.at(ctx, g.address, func(ctx context.Context, c *api.Client) error {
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

// route gives each group the address of its leader if this machine reaches it, and otherwise that of a node that forwards to it.
// The leader is preferred, because the other node may be the one that the request removes. All leaders are tried at once, because
// a firewall makes each attempt last until its timeout.
func (o *observation) route(ctx context.Context, groups []raftGroup, cfg api.Config) {
	asked, answers := o.askDirectly(ctx, cfg, func(n *nodeStatus) bool {
		leads := slices.ContainsFunc(groups, func(g raftGroup) bool { return o.verdict.Leaders[g.partition] == n.Name })
		return leads && n.cluster == o.cluster
	})
	reached := map[string]string{}
	for i, n := range asked {
		if answers[i].Name == n.Name && answers[i].cluster == o.cluster {
			reached[n.Name] = n.Address
		}
	}
	for i := range groups {
		g := &groups[i]
		switch leader := o.verdict.Leaders[g.partition]; {
		case leader == "":
		case reached[leader] != "":
			g.address = reached[leader]
		default:
			g.address, g.forwarder = o.address, o.forwarder
		}
	}
}

var listPeersCommand = command.Command{
	Synopsis: "List the raft peers of a partition",
	Usage:    "[options]",
	Help: `Lists the raft peers as known to the queried node, even if it is not the leader.

  $ holdfast operator raft list-peers
  $ holdfast operator raft list-peers -partition p2 -json`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		t.DefinePartition(flags)
		flags.Bool("stale", false, "ignored, for compatibility with Consul: any node responds, even without a leader")
		return command.Show(t, flags, func(ctx context.Context, c *api.Client) (api.RaftConfiguration, error) {
			return c.RaftConfiguration(ctx, t.Partition)
		}, printPeers)
	},
}

func printPeers(out io.Writer, conf api.RaftConfiguration) error {
	var leaderIndex uint64
	for _, s := range conf.Servers {
		if s.Leader {
			leaderIndex = s.LastIndex
		}
	}
	w := command.NewTable(out, "Node", "ID", "Address", "State", "Voter", "RaftProtocol", "Commit Index", "Trails Leader By")
	for _, s := range conf.Servers {
		state, trails, index := "follower", "-", "-"
		if s.Leader {
			state = "leader"
		}
		if s.LastIndex > 0 {
			index = fmt.Sprint(s.LastIndex)
			if !s.Leader && leaderIndex >= s.LastIndex {
				trails = fmt.Sprintf("%d commits", leaderIndex-s.LastIndex)
			}
		}
		w.Printf("%s\t%s\t%s\t%s\t%t\t%s\t%s\t%s\n", s.Node, s.ID, s.Address, state, s.Voter, s.ProtocolVersion, index, trails)
	}
	return w.Flush()
}
