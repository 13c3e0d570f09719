// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"flag"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

var joinNodeCommand = command.Command{
	Synopsis: "Join a node to a cluster",
	Usage:    "[options] ADDRESS…",
	Help: `Tells the queried node to contact other nodes at one or more addresses: host, or host:port of the
server port. Nodes automatically join the addresses in their configuration; use this command when
those are out of date.

A node that has a cluster joins another one only if that has replaced its own. Otherwise
-other-cluster moves a client node: it restarts within its process, and registers its services there.

  $ holdfast join 10.0.0.2`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewNodeTarget(env, flags)
		otherCluster := flags.Bool("other-cluster", false, "move a client node to the cluster of the server at ADDRESS")
		return func(ctx context.Context, args []string) error {
			switch {
			case len(args) == 0:
				return command.Usage("ADDRESS is required: host or host:port of another node")
			case len(args) > 1 && *otherCluster:
				return command.Usage("-other-cluster takes one ADDRESS")
			}
			return t.Call(ctx, func(ctx context.Context, c *api.Client) error {
				join := c.Join
				if *otherCluster {
					join = c.JoinOtherCluster
				}
				for _, address := range args {
					if err := join(ctx, address); err != nil {
						return err
					}
				}
				fmt.Fprintf(env.Stdout, "Successfully joined cluster by contacting %d nodes.\n", len(args))
				return nil
			})
		}
	},
}

var leaveCommand = command.Command{
	Synopsis: "Gracefully leave the cluster and shut down",
	Usage:    "[options]",
	Help: `The queried node gracefully leaves the cluster, and its engine exits. A server keeps its data. If
three other voters remain, it becomes a non-voter until it returns. If the cluster needs its vote,
it remains a voter, and the command reports that.

  $ holdfast leave -http-addr 127.0.0.1:8500`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewNodeTarget(env, flags)
		return t.Action(func(ctx context.Context, c *api.Client) error {
			kept, err := c.Leave(ctx)
			if err != nil {
				return err
			}
			fmt.Fprintln(env.Stdout, "Graceful leave complete")
			if kept != "" {
				fmt.Fprintln(env.Stderr, "note: "+kept)
			}
			return nil
		})
	},
}

var forceLeaveCommand = command.Command{
	Synopsis: "Mark a failed node as having left the cluster",
	Usage:    "[options] NODE",
	Help: `Marks a failed node as left, so that other nodes stop trying to reconnect. A live node refutes this
and remains a member. With discovery, a server also leaves the raft configuration if three voters
remain. Otherwise use holdfast operator raft remove-peer.

  $ holdfast force-leave c
  $ holdfast force-leave -prune c          also remove it from the member list`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		prune := flags.Bool("prune", false, "remove the node from the member list immediately")
		return func(ctx context.Context, args []string) error {
			switch {
			case len(args) == 0:
				return command.Usage("NODE is required; `holdfast members` lists the nodes")
			case len(args) > 1:
				return command.Usage("expected only one NODE")
			}
			return t.Call(ctx, func(ctx context.Context, c *api.Client) error { return c.ForceLeave(ctx, args[0], *prune) })
		}
	},
}

var eventCommand = command.Command{
	Synopsis: "Send a custom event to all nodes",
	Usage:    "[options] -name NAME [PAYLOAD]",
	Help: `Broadcasts an event of at most 512 bytes, including its payload. Clients receive it from
/v1/event/list. Delivery and order are not guaranteed: use a key for data that must arrive.
For what has happened in the cluster, see holdfast events.

  $ holdfast event -name deploy 2f9a1c
  $ holdfast event -name restart -node '^web-'
  $ holdfast event -list                   recent events that the node received`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		var e api.Event
		flags.StringVar(&e.Name, "name", "", "`name` of the event (required)")
		flags.StringVar(&e.NodeFilter, "node", "", "deliver only to nodes whose name matches this regular `expression`")
		flags.StringVar(&e.ServiceFilter, "service", "", "deliver only to nodes with a service that matches this regular `expression`")
		flags.StringVar(&e.TagFilter, "tag", "", "with -service: a regular `expression` that one of its tags must match")
		list := flags.Bool("list", false, "list the recent events that the node received")
		return func(ctx context.Context, args []string) error {
			switch {
			case e.Name == "" && !*list:
				return command.Usage("-name NAME is required")
			case e.TagFilter != "" && e.ServiceFilter == "":
				return command.Usage("-tag requires -service")
			case len(args) > 1:
				return command.Usage("expected only one PAYLOAD: quote it if it contains spaces")
			}
			c, ctx, done, err := t.Client(ctx)
			if err != nil {
				return err
			}
			defer done()
			if *list {
				return listEvents(ctx, env, c, e.Name)
			}
			if len(args) > 0 {
				e.Payload = []byte(args[0])
			}
			id, err := c.FireEvent(ctx, e)
			if err != nil {
				return err
			}
			fmt.Fprintln(env.Stdout, "Event ID: "+id)
			return nil
		}
	},
}

func listEvents(ctx context.Context, env *command.Env, c *api.Client, name string) error {
	events, _, err := c.Events(ctx, name, api.Read{})
	if err != nil {
		return err
	}
	w := command.NewTable(env.Stdout, "Name", "Payload", "ID")
	for _, e := range events {
		w.Printf("%s\t%q\t%s\n", e.Name, e.Payload, e.ID)
	}
	return w.Flush()
}

var keygenCommand = command.Command{
	Synopsis: "Generate a gossip encryption key",
	Usage:    "",
	Help: `Prints a new 32-byte key in base64, for encrypt in the configuration of all nodes. With TLS, gossip
is encrypted without it.

  $ holdfast keygen`,
	Define: func(env *command.Env, _ *flag.FlagSet) command.Action {
		return command.WithoutArgs(func(context.Context) error {
			key := make([]byte, 32)
			_, _ = rand.Read(key) // never fails
			fmt.Fprintln(env.Stdout, base64.StdEncoding.EncodeToString(key))
			return nil
		})
	},
}
