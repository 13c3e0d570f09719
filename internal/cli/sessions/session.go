// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sessions

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

const sessionHelp = `Inspect, create and destroy sessions, which hold locks on keys. To run a command under a lock, use
holdfast lock, which manages its own session.

  $ holdfast session create -ttl 10m -name maintenance > id
  $ holdfast kv put -acquire -session "$(cat id)" maintenance "by hand"
  $ holdfast session renew "$(cat id)"
  $ holdfast kv put -release -session "$(cat id)" maintenance
  $ holdfast session destroy "$(cat id)"`

var sessionCreateCommand = command.Command{
	Synopsis: "Create a session and print its ID",
	Usage:    "[options]",
	Help: `Creates a session and prints its ID. When it is destroyed, or is not renewed within its TTL, its
locks are released.

  $ holdfast session create -ttl 10m
  $ holdfast session create -ttl 30s -behavior delete -lock-delay 0s -name worker`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		var o sessionCreate
		o.Define(env, flags)
		o.DefinePartition(flags)
		flags.StringVar(&o.name, "name", "", "descriptive `name` of the session")
		flags.StringVar(&o.node, "node", "", "`node` of the session, for -node-check (default: the queried node)")
		flags.DurationVar(&o.ttl, "ttl", 0, "the session expires unless renewed within this time: 10s to 24h; 0 disables expiry")
		flags.DurationVar(&o.lockDelay, "lock-delay", 15*time.Second, "how long its keys cannot be locked after it is invalidated, at most 1m")
		flags.StringVar(&o.behavior, "behavior", "release", "what happens to its keys when it is invalidated: `release or delete`")
		flags.BoolVar(&o.nodeCheck, "node-check", false, "invalidate the session when its node is unresponsive for 10 seconds")
		flags.BoolVar(&o.json, "json", false, "print JSON")
		return command.WithoutArgs(o.run)
	},
}

type sessionCreate struct {
	command.Target
	name, node, behavior string
	ttl, lockDelay       time.Duration
	nodeCheck, json      bool
}

func (o *sessionCreate) run(ctx context.Context) error {
	if o.behavior != "release" && o.behavior != "delete" {
		return command.Usage("-behavior %q: use release or delete", o.behavior)
	}
	if o.ttl != 0 && (o.ttl < 10*time.Second || o.ttl > 24*time.Hour) {
		return command.Usage("-ttl %v: use 10s to 24h, or 0 for a session that needs no renewal", o.ttl)
	}
	options := api.SessionOptions{Name: o.name, Node: o.node, TTL: o.ttl, LockDelay: o.lockDelay, DeleteKeys: o.behavior == "delete", Partition: o.Partition}
	if o.lockDelay == 0 {
		options.LockDelay = -1 // no delay; 0 would select the default
	}
	if !o.nodeCheck {
		options.NodeChecks = []string{}
	}
	c, ctx, done, err := o.Client(ctx)
	if err != nil {
		return err
	}
	defer done()
	id, err := c.SessionCreate(ctx, options)
	if err != nil {
		return err
	}
	if o.json {
		return command.PrintJSON(o.Env.Stdout, map[string]string{"ID": id})
	}
	fmt.Fprintln(o.Env.Stdout, id)
	return nil
}

var sessionListCommand = command.Command{
	Synopsis: "List sessions",
	Usage:    "[options]",
	Help: `Shows all sessions. With -keys it also reads all keys of the partition, to find those that each
session holds.

  $ holdfast session list
  $ holdfast session list -keys
  $ holdfast session list -node a -json`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		t.DefinePartition(flags)
		node := flags.String("node", "", "list only the sessions of this `node`")
		keys := flags.Bool("keys", false, "show the keys that each session holds; reads all keys")
		asJSON := flags.Bool("json", false, "print JSON")
		return t.Action(func(ctx context.Context, c *api.Client) error {
			all, _, err := c.Sessions(ctx, *node, api.Read{Partition: t.Partition})
			if err != nil {
				return err
			}
			if *asJSON {
				return command.PrintJSON(env.Stdout, append([]api.Session{}, all...))
			}
			return printSessions(ctx, t, c, all, *keys)
		})
	},
}

// printSessions prints a table of sessions. If withKeys is set, it includes the keys that each session holds.
func printSessions(ctx context.Context, t *command.Target, c *api.Client, all []api.Session, withKeys bool) error {
	heading, keys := []string{"ID", "NODE", "TTL", "BEHAVIOR", "LOCK DELAY", "NAME"}, map[string][]string{}
	if withKeys {
		heading = append(heading, "KEYS")
		pairs, _, err := c.List(ctx, "", api.Read{Partition: t.Partition})
		if err != nil {
			return err
		}
		for _, p := range pairs {
			keys[p.Session] = append(keys[p.Session], p.Key)
		}
	}
	w := command.NewTable(t.Env.Stdout, heading...)
	for _, s := range all {
		w.Printf("%s\t%s\t%s\t%s\t%v\t%s", s.ID, s.Node, command.OrDash(s.TTL), s.Behavior, s.LockDelay, command.OrDash(s.Name))
		if withKeys {
			w.Printf("\t%s", command.OrDash(strings.Join(keys[s.ID], ", ")))
		}
		w.Printf("\n")
	}
	return w.Flush()
}

// sessionCommand builds a command whose only argument is a session ID.
func sessionCommand(synopsis, help string, do func(ctx context.Context, t *command.Target, c *api.Client, id string, asJSON bool) error) command.Command {
	return command.Command{Synopsis: synopsis, Usage: "[options] ID", Help: help,
		Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
			t := command.NewTarget(env, flags)
			t.DefinePartition(flags)
			asJSON := flags.Bool("json", false, "print JSON")
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 || args[0] == "" {
					return errNoSessionID
				}
				c, ctx, done, err := t.Client(ctx)
				if err != nil {
					return err
				}
				defer done()
				if err = do(ctx, t, c, args[0], *asJSON); errors.Is(err, api.ErrNoSession) {
					return fmt.Errorf("%w: it has expired, was destroyed, or belongs to another partition", err)
				}
				return err
			}
		},
	}
}

var sessionInfoCommand = sessionCommand("Show a session", `Shows a session.

  $ holdfast session create > id
  $ holdfast session info "$(cat id)"`,
	func(ctx context.Context, t *command.Target, c *api.Client, id string, asJSON bool) error {
		s, _, err := c.Session(ctx, id, api.Read{Partition: t.Partition})
		if err != nil {
			return err
		}
		if asJSON {
			return command.PrintJSON(t.Env.Stdout, s)
		}
		return printSessions(ctx, t, c, []api.Session{s}, false)
	})

var sessionRenewCommand = sessionCommand("Renew a session", `Resets the TTL of a session.

  $ holdfast session create > id
  $ holdfast session renew "$(cat id)"`,
	func(ctx context.Context, t *command.Target, c *api.Client, id string, asJSON bool) error {
		s, err := c.SessionRenew(ctx, id, t.Partition)
		if err != nil {
			return err
		}
		if asJSON {
			return command.PrintJSON(t.Env.Stdout, s)
		}
		fmt.Fprintf(t.Env.Stdout, "Renewed session %s for %s\n", id, command.OrDash(s.TTL))
		return nil
	})

var sessionDestroyCommand = command.Command{
	Synopsis: "Destroy a session",
	Usage:    "[options] ID",
	Help: `Destroys a session and releases its keys, or deletes them if its behavior is delete. Its locks cannot
be acquired until its lock delay expires. A session that no longer exists is not an error.

  $ holdfast session create > id
  $ holdfast session destroy "$(cat id)"`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		t.DefinePartition(flags)
		asJSON := flags.Bool("json", false, "print JSON")
		approval := command.NewApproval(env, flags, command.ProceedUnattended)
		return func(ctx context.Context, args []string) error {
			if len(args) != 1 || args[0] == "" {
				return errNoSessionID
			}
			id := args[0]
			return t.Perform(ctx, approval, func(_ context.Context, c *api.Client) (command.Change, error) {
				change := command.Change{Question: command.Question{Text: "Destroy this session?"}}
				if approval.Prompts() { // the survey reads all keys
					change.Survey = func(ctx context.Context) ([]string, error) { return surveySession(ctx, c, id, t.Partition) }
				}
				change.Apply = func(ctx context.Context) error {
					if err := c.SessionDestroy(ctx, id, t.Partition); err != nil {
						return err
					}
					if *asJSON {
						return command.PrintJSON(env.Stdout, true)
					}
					fmt.Fprintf(env.Stdout, "Destroyed session %s\n", id)
					return nil
				}
				return change, nil
			})
		}
	},
}

// shownKeys is how many of its keys are listed before a session is destroyed.
const shownKeys = 10

var errNoSessionID = command.Usage("expected one session ID: see holdfast session list")

// surveySession describes a session and the keys that it holds.
func surveySession(ctx context.Context, c *api.Client, id, partition string) ([]string, error) {
	read := api.Read{Partition: partition}
	s, _, err := c.Session(ctx, id, read)
	if err != nil {
		return nil, err
	}
	effects := []string{fmt.Sprintf("This destroys %s.", describeSession(s))}
	var held []string
	for page, more := (api.Page{}), true; more; {
		pairs, meta, err := c.ListPage(ctx, "", page, read)
		if err != nil {
			return effects, err
		}
		for _, p := range pairs {
			if p.Session == s.ID {
				held = append(held, "  "+printable.Line(p.Key))
			}
		}
		page, more = meta.Next, meta.More
	}
	verb := "releases"
	if s.Behavior == "delete" {
		verb = "deletes"
	}
	effects = append(effects, fmt.Sprintf("That %s %s among those that you may read, with a lock delay of %v.", verb, command.Count(len(held), "key"), s.LockDelay))
	return append(effects, held[:min(len(held), shownKeys)]...), nil
}

// describeSession identifies a session, which need not have a name.
func describeSession(s api.Session) string {
	if s.Name == "" {
		return fmt.Sprintf("the session %s of node %s", s.ID, s.Node)
	}
	return fmt.Sprintf("the session %s (%q) of node %s", s.ID, s.Name, s.Node)
}
