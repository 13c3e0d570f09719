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
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/cli/internal/command"
)

// asks is a command that asks a node for one thing. args has to have so many words.
func asks(t *command.Target, words int, missing string, ask func(context.Context, *api.Client, []string) error) func(context.Context, []string) error {
	return func(ctx context.Context, args []string) error {
		if words == 0 {
			if err := command.NoArgs(args); err != nil {
				return err
			}
		} else if len(args) < words {
			return command.Usage("%s", missing)
		}
		c, ctx, done, err := t.Client(ctx)
		if err != nil {
			return err
		}
		defer done()
		return ask(ctx, c, args)
	}
}

var joinNodeCommand = command.Command{
	Synopsis: "Join a node to a cluster",
	Usage:    "[options] ADDRESS…",
	Help: `Has the node that is asked look for the other nodes at one address or several, host or host:port of their
server port. Nodes find those that their configuration names by themselves; this is for one that
does not know where the others are now.

  $ holdfast join 10.0.0.2`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		var t command.Target
		t.Define(env, flags)
		return asks(&t, 1, "ADDRESS is needed: host or host:port of another node", func(ctx context.Context, c *api.Client, args []string) error {
			for _, address := range args {
				if err := c.Join(ctx, address); err != nil {
					return err
				}
			}
			fmt.Fprintf(env.Stdout, "Successfully joined cluster by contacting %d nodes.\n", len(args))
			return nil
		})
	},
}

var leaveCommand = command.Command{
	Synopsis: "Gracefully leave the cluster and shut down",
	Usage:    "[options]",
	Help: `Has the node that is asked leave its cluster, and end its engine: the others hear that it goes on purpose. A server
gives up its vote where three others keep theirs, keeps its data, and gets the vote back when it is back.
Where the cluster could not do without its vote it keeps it, and the command says so.

  $ holdfast leave -http-addr 10.0.0.3:8500`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		var t command.Target
		t.Define(env, flags)
		return asks(&t, 0, "", func(ctx context.Context, c *api.Client, _ []string) error {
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
	Help: `Has all nodes take one that failed for one that left on purpose, so that nobody looks for it any more. One that
lives says so, and stays. It changes no vote: holdfast operator raft remove-peer does.

  $ holdfast force-leave c
  $ holdfast force-leave -prune c          and forget it at once`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		var t command.Target
		t.Define(env, flags)
		prune := flags.Bool("prune", false, "forget the node at once")
		return asks(&t, 1, "NODE is needed; `holdfast members` lists them", func(ctx context.Context, c *api.Client, args []string) error {
			if len(args) > 1 {
				return command.Usage("one NODE at a time")
			}
			return c.ForceLeave(ctx, args[0], *prune)
		})
	},
}

var eventCommand = command.Command{
	Synopsis: "Send a custom event to all nodes",
	Usage:    "[options] -name NAME [PAYLOAD]",
	Help: `Tells all nodes an event, of 512 bytes at most with its payload. Who follows /v1/event/list of a node hears it
there. Nothing promises that all nodes hear it, nor in which order: what has to arrive is a key.

  $ holdfast event -name deploy 2f9a1c
  $ holdfast event -name restart -node '^web-'
  $ holdfast event -list                   the last ones that the node heard`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		var t command.Target
		t.Define(env, flags)
		var e api.Event
		flags.StringVar(&e.Name, "name", "", "`name` of the event; needed")
		flags.StringVar(&e.NodeFilter, "node", "", "nodes whose name this regular `expression` matches hear it")
		flags.StringVar(&e.ServiceFilter, "service", "", "nodes with a service whose name this regular `expression` matches hear it")
		flags.StringVar(&e.TagFilter, "tag", "", "together with -service: a regular `expression` of one of its tags")
		list := flags.Bool("list", false, "list the last events that the node heard")
		return func(ctx context.Context, args []string) error {
			switch {
			case e.Name == "" && !*list:
				return command.Usage("-name NAME is needed")
			case e.TagFilter != "" && e.ServiceFilter == "":
				return command.Usage("-tag needs -service")
			case len(args) > 1:
				return command.Usage("one PAYLOAD: write it in quotes if it has spaces")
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
	w := command.NewTable(env.Stdout)
	w.Row("Name", "Payload", "ID")
	for _, e := range events {
		w.Printf("%s\t%q\t%s\n", e.Name, e.Payload, e.ID)
	}
	return w.Flush()
}

var keygenCommand = command.Command{
	Synopsis: "Generate a gossip encryption key",
	Usage:    "",
	Help: `Prints a new key of 32 bytes in base64, for encrypt in the configuration of all nodes. It is not needed where
there are certificates: what nodes say to each other is encrypted then.

  $ holdfast keygen`,
	Define: func(env *command.Env, _ *flag.FlagSet) func(context.Context, []string) error {
		return func(_ context.Context, args []string) error {
			if err := command.NoArgs(args); err != nil {
				return err
			}
			key := make([]byte, 32)
			if _, err := rand.Read(key); err != nil {
				return err
			}
			fmt.Fprintln(env.Stdout, base64.StdEncoding.EncodeToString(key))
			return nil
		}
	},
}
