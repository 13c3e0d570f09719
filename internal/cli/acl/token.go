// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

const aclTokenHelp = `A token authenticates a client. Its accessor ID identifies it, and clients send its secret ID. The
secret is printed only when the token is created: the cluster stores only its hash, unless the
setting acl.secret_storage is "readable".

  $ holdfast acl token create -description "the app" -policy-name app
  $ holdfast acl token list`

func printToken(w io.Writer, t api.ACLToken) error {
	services, nodes := namesOfIdentities(t.ServiceIdentities, t.NodeIdentities)
	for _, f := range [][2]string{{"AccessorID", t.AccessorID}, {"SecretID", t.SecretID}, {"Description", t.Description}, {"Auth method", t.AuthMethod}, {"Create Time", timeOf(&t.CreateTime)}, {"Expiration Time", timeOf(t.ExpirationTime)},
		{"Policies", namesOf(t.Policies)}, {"Roles", namesOf(t.Roles)}, {"Service identities", services}, {"Node identities", nodes}, {"Templates", namesOfTemplates(t.TemplatedPolicies)}} {
		printField(w, f[0], f[1])
	}
	return nil
}

// printExpanded prints a token, and then its roles and the rules of all its policies.
func printExpanded(w io.Writer, t api.ACLExpandedToken) error {
	err := printToken(w, t.ACLToken)
	printField(w, "Default policy", t.AgentACLDefaultPolicy)
	for _, r := range t.ExpandedRoles {
		fmt.Fprintln(w, "\nRole")
		err = cmp.Or(err, printRole(w, r))
	}
	for _, p := range t.ExpandedPolicies {
		fmt.Fprintln(w, "\nPolicy")
		err = cmp.Or(err, printPolicy(w, p))
	}
	return err
}

func timeOf(t *time.Time) string {
	if t == nil || t.IsZero() {
		return ""
	}
	return t.Format(time.RFC3339)
}

// tokenFlags holds the flags that set the fields of a token.
type tokenFlags struct {
	aclFlags
	roles links
}

func (t *tokenFlags) define(flags *flag.FlagSet) {
	t.aclFlags.define(flags, "`description` of the token")
	flags.Func("role-id", "`ID` of a role to attach; may be repeated", t.roles.addID)
	flags.Func("role-name", "`name` of a role to attach; may be repeated", t.roles.addName)
}

// apply overwrites only the fields whose flags were set.
func (t *tokenFlags) apply(flags *flag.FlagSet, to *api.ACLToken) {
	t.aclFlags.apply(flags, &to.Description, &to.Policies, &to.ServiceIdentities, &to.NodeIdentities, &to.TemplatedPolicies)
	if len(t.roles) > 0 {
		to.Roles = t.roles
	}
}

var aclTokenCreateCommand = command.Command{
	Synopsis: "Create a token",
	Usage:    "[options]",
	Help: `Creates a token and prints it with its secret. Save the secret: by default it cannot be read later.

  $ holdfast acl token create -description "the app" -policy-name app
  $ holdfast acl token create -policy-name app -expires-ttl 1h -json`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		var with tokenFlags
		with.define(flags)
		ttl := flags.Duration("expires-ttl", 0, "lifetime of the token, a `duration` of at least 1m (default: unlimited)")
		accessor := flags.String("accessor", "", "accessor ID of the token, a `UUID` (default: generated)")
		var token api.ACLToken
		if env.Profile.Has(profile.ConsulFlags) {
			flags.StringVar(&token.SecretID, "secret", "", "secret of the token, a `UUID`, which other users can see in the process list")
			flags.BoolVar(&token.Local, "local", false, "set the Local field of the token")
		}
		return show(t, flags, func(ctx context.Context, c *api.Client) (api.ACLToken, error) {
			token.AccessorID = *accessor
			if with.apply(flags, &token); *ttl != 0 {
				token.ExpirationTTL = ttl.String()
			}
			return c.CreateACLToken(ctx, token)
		}, printToken)
	},
}

func tokenID(flags *flag.FlagSet) *string {
	id := flags.String("accessor-id", "", "accessor `ID` of the token")
	flags.StringVar(id, "id", "", "alias of -accessor-id")
	return id
}

func findToken(ctx context.Context, env *command.Env, c *api.Client, id string) (api.ACLToken, error) {
	if id == "" {
		return api.ACLToken{}, command.Usage("-accessor-id is required")
	}
	id, err := wholeAccessor(ctx, env, c, id)
	if err != nil {
		return api.ACLToken{}, err
	}
	t, err := c.ACLToken(ctx, id)
	if errors.Is(err, api.ErrNoACL) {
		err = fmt.Errorf("no token has the accessor ID %q", id)
	}
	return t, err
}

// readToken reads the token with an accessor ID, or else the client's own.
func readToken(ctx context.Context, env *command.Env, c *api.Client, id string, self, expanded bool) (t api.ACLExpandedToken, err error) {
	switch {
	case self && id != "":
		return t, command.Usage("specify either -accessor-id or -self")
	case self && expanded:
		t, err = c.ExpandedACLToken(ctx, "self")
	case self:
		t.ACLToken, err = c.OwnACLToken(ctx)
	case expanded:
		if id, err = wholeAccessor(ctx, env, c, id); err != nil {
			return t, err
		}
		t, err = read(ctx, "token", "accessor-id", id, c.ExpandedACLToken)
	default:
		t.ACLToken, err = findToken(ctx, env, c, id)
	}
	if self && !env.Profile.Has(profile.ConsulOutput) {
		t.SecretID = "" // the caller already has the secret
	}
	return t, err
}

var aclTokenReadCommand = command.Command{
	Synopsis: "Show a token",
	Usage:    "-accessor-id ID | -self [options]",
	Help: `Shows a token. With -accessor-id, the output includes its secret if the setting acl.secret_storage is
"readable" and your token may write ACLs.

  $ holdfast acl token read -self -expanded`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		id := tokenID(flags)
		self := flags.Bool("self", false, "show the token that this command uses")
		expanded := flags.Bool("expanded", false, "also show its roles, and the rules of all its policies")
		meta := metaFlag(env, flags)
		asJSON := flags.Bool("json", false, "print JSON")
		return t.Action(func(ctx context.Context, c *api.Client) error {
			token, err := readToken(ctx, env, c, *id, *self, *expanded)
			switch {
			case err != nil:
				return err
			case *expanded && *asJSON:
				return command.PrintJSON(env.Stdout, token)
			case *expanded:
				return printExpanded(env.Stdout, token)
			case *asJSON:
				return command.PrintJSON(env.Stdout, token.ACLToken)
			}
			return printObject(env, token.ACLToken, *meta, printToken)
		})
	},
}

var aclTokenUpdateCommand = command.Command{
	Synopsis: "Update a token",
	Usage:    "-accessor-id ID [options]",
	Help: `Updates the specified fields of a token. Specified policies and roles replace the existing ones.

  $ holdfast acl token update -accessor-id 6a1253d2-1785-24fd-91c2-f8e78c745511 -policy-name app`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		id := tokenID(flags)
		var with tokenFlags
		with.define(flags)
		more := newAdditions(env, flags)
		return show(t, flags, func(ctx context.Context, c *api.Client) (api.ACLToken, error) {
			token, err := findToken(ctx, env, c, *id)
			if err != nil {
				return token, err
			}
			before := token
			with.apply(flags, &token)
			more.apply(&before, &token)
			return c.UpdateACLToken(ctx, token)
		}, printToken)
	},
}

var aclTokenCloneCommand = command.Command{
	Synopsis: "Create a token with the permissions of another",
	Usage:    "-accessor-id ID [options]",
	Help: `Creates an independent token with the same policies, roles and identities, and prints it with its
secret. Save the secret: by default it cannot be read later.

  $ holdfast acl token clone -accessor-id 6a1253d2-1785-24fd-91c2-f8e78c745511 -description "second instance"`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		id := tokenID(flags)
		description := flags.String("description", "", "description, as free `text` (default: that of the original)")
		return show(t, flags, func(ctx context.Context, c *api.Client) (api.ACLToken, error) {
			token, err := findToken(ctx, env, c, *id)
			if err != nil {
				return token, err
			}
			return c.CloneACLToken(ctx, token.AccessorID, *description)
		}, printToken)
	},
}

var aclTokenDeleteCommand = command.Command{
	Synopsis: "Delete a token",
	Usage:    "-accessor-id ID [options]",
	Help: `Deletes a token. Each server rejects it as soon as it applies the deletion, and its blocking queries
and log streams stop within a second. On its agent endpoints, a client node can still accept it for
reads, log streams and TTL updates for a second, or while no server responds.

  $ holdfast acl token delete -accessor-id 6a1253d2-1785-24fd-91c2-f8e78c745511`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		id := tokenID(flags)
		return deleteAction(env, flags, func(ctx context.Context, c *api.Client) (deletion, error) {
			token, err := findToken(ctx, env, c, *id)
			return tokenDeletion(c, token), err
		})
	},
}

var aclTokenListCommand = command.Command{
	Synopsis: "List tokens",
	Usage:    "[options]",
	Help: `Lists all tokens. With -json, the output includes their secrets if the setting acl.secret_storage is
"readable" and your token may write ACLs.

  $ holdfast acl token list`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		return show(t, flags, func(ctx context.Context, c *api.Client) ([]api.ACLToken, error) { return c.ACLTokens(ctx) }, func(out io.Writer, all []api.ACLToken) error {
			w := command.NewTable(out, "ACCESSOR ID", "DESCRIPTION", "POLICIES", "ROLES", "EXPIRES", "CREATED")
			for i := range all {
				one := &all[i]
				w.Row(one.AccessorID, command.OrDash(one.Description), command.OrDash(namesOf(one.Policies)), command.OrDash(namesOf(one.Roles)),
					command.OrDash(timeOf(one.ExpirationTime)), command.OrDash(timeOf(&one.CreateTime)))
			}
			return w.Flush()
		})
	},
}

// tokenKinds translates the names in Consul's command to those of the API.
var tokenKinds = map[string]string{"recovery": "agent_recovery", "master": "agent_recovery"}

var setAgentTokenCommand = command.Command{
	Synopsis: "Set one of a node's own tokens",
	Usage:    "[options] TYPE SECRET",
	Help: `Sets a token of the node that the command connects to. It survives reloads. It also survives
restarts if a host agent manages the node, or if acl.enable_token_persistence is set.

SECRET is @FILE, - for standard input, or the secret itself, which other users can see in the
process list. An empty secret unsets the token.

TYPE is default, dns, recovery, config_file_service_registration or agent. A service in a
configuration file without its own token uses the first of config_file_service_registration, default
and agent that is set. The type replication is accepted, and has no effect.

  $ holdfast acl set-agent-token dns @dns.token`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewNodeTarget(env, flags)
		return func(ctx context.Context, args []string) error {
			if len(args) != 2 {
				return command.Usage("expected a type and a secret")
			}
			secret, err := textOf(env, args[1])
			if err != nil {
				return err
			}
			return t.Call(ctx, func(ctx context.Context, c *api.Client) error {
				if err := c.SetAgentToken(ctx, cmp.Or(tokenKinds[args[0]], args[0]), strings.TrimSpace(secret)); err != nil {
					return err
				}
				fmt.Fprintf(env.Stdout, "ACL token %q set successfully\n", args[0])
				return nil
			})
		}
	},
}
