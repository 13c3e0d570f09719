// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

const aclPolicyHelp = `A policy is a named set of rules, in Consul's HCL or JSON syntax:

  key_prefix "app/"    { policy = "write" }
  key "app/secret"     { policy = "deny" }
  service "web"        { policy = "write" }
  node_prefix ""       { policy = "read" }
  operator = "read"

An exact match takes precedence over a prefix, and a longer prefix over a shorter one.

  $ holdfast acl policy create -name app -rules @app.hcl
  $ holdfast acl policy list`

// showPolicy is command.Show for a policy. It also warns about the policy's rules.
func showPolicy(t *command.Target, flags *flag.FlagSet, request func(context.Context, *api.Client) (api.ACLPolicy, error)) command.Action {
	return show(t, flags, func(ctx context.Context, c *api.Client) (api.ACLPolicy, error) {
		p, err := request(ctx, c)
		if err != nil {
			return p, err
		}
		for _, warning := range aclrules.Warnings(p.Rules) {
			fmt.Fprintf(t.Env.Stderr, "Warning: %s.\n", warning)
		}
		return p, nil
	}, printPolicy)
}

func printPolicy(w io.Writer, p api.ACLPolicy) error {
	printField(w, "ID", p.ID)
	printField(w, "Name", p.Name)
	printField(w, "Description", p.Description)
	printField(w, "Datacenters", strings.Join(p.Datacenters, ", "))
	if p.Rules != "" {
		fmt.Fprintf(w, "Rules:\n%s\n", printable.Text(strings.TrimSpace(p.Rules)))
	}
	return nil
}

var aclPolicyCreateCommand = command.Command{
	Synopsis: "Create a policy",
	Usage:    "-name NAME [options]",
	Help: `Creates a policy and prints it.

  $ holdfast acl policy create -name app -rules 'key_prefix "app/" { policy = "write" }'
  $ holdfast acl policy create -name app -rules @app.hcl`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		var p api.ACLPolicy
		flags.StringVar(&p.Name, "name", "", "`name` of the policy")
		flags.StringVar(&p.Description, "description", "", "description, as free `text`")
		rules := flags.String("rules", "", "the `rules`, @FILE, or - for standard input")
		flags.Func("valid-datacenter", "`datacenter` in which the policy applies; may be repeated (default: all)", (*command.Strings)(&p.Datacenters).Set)
		return showPolicy(t, flags, func(ctx context.Context, c *api.Client) (_ api.ACLPolicy, err error) {
			if p.Name == "" {
				return p, command.Usage("-name is required for a policy")
			}
			if p.Rules, err = textOf(env, *rules); err != nil {
				return p, err
			}
			return c.SetACLPolicy(ctx, p)
		})
	},
}

var aclPolicyReadCommand = command.Command{
	Synopsis: "Show a policy",
	Usage:    "-id ID | -name NAME [options]",
	Help: `Shows a policy with its rules.

  $ holdfast acl policy read -name app`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		w := newSelector(env, flags, "policy")
		return showPolicy(t, flags, func(ctx context.Context, c *api.Client) (api.ACLPolicy, error) {
			return w.policy(ctx, c)
		})
	},
}

var aclPolicyUpdateCommand = command.Command{
	Synopsis: "Update a policy",
	Usage:    "-id ID | -name NAME [options]",
	Help: `Updates the specified fields of a policy. The change applies to every token that uses it.

  $ holdfast acl policy update -name app -rules @app.hcl`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		w := newSelector(env, flags, "policy")
		name := flags.String("new-name", "", "new `name`")
		description := flags.String("description", "", "description, as free `text`")
		rules := flags.String("rules", "", "the `rules`, @FILE, or - for standard input")
		noMerge := noMergeFlag(env, flags)
		var datacenters command.Strings
		if env.Profile.Has(profile.ConsulFlags) {
			flags.Var(&datacenters, "valid-datacenter", "`datacenter` in which the policy applies; may be repeated")
		}
		return showPolicy(t, flags, func(ctx context.Context, c *api.Client) (api.ACLPolicy, error) {
			w.takeNewName(name)
			p, err := w.policy(ctx, c)
			if err != nil {
				return p, err
			}
			before := p
			if *noMerge {
				p = api.ACLPolicy{ID: p.ID, Name: p.Name}
			}
			if datacenters != nil {
				p.Datacenters = datacenters
			}
			given := map[string]bool{}
			flags.Visit(func(f *flag.Flag) { given[f.Name] = true })
			if given["rules"] {
				if p.Rules, err = textOf(env, *rules); err != nil {
					return p, err
				}
			}
			if given["description"] {
				p.Description = *description
			}
			p.Name = cmp.Or(*name, p.Name)
			p, err = c.SetACLPolicy(ctx, p)
			if err == nil {
				warnIfEmptied(ctx, env, c, &before, &p)
				printWayBack(env, before, p)
			}
			return p, err
		})
	},
}

var aclPolicyDeleteCommand = command.Command{
	Synopsis: "Delete a policy",
	Usage:    "-id ID | -name NAME [options]",
	Help: `Deletes a policy. Tokens and roles that use it lose its permissions.

  $ holdfast acl policy delete -name app`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		w := newSelector(env, flags, "policy")
		return deleteAction(env, flags, func(ctx context.Context, c *api.Client) (deletion, error) {
			p, err := w.policy(ctx, c)
			return policyDeletion(c, p), err
		})
	},
}

var aclPolicyListCommand = command.Command{
	Synopsis: "List policies",
	Usage:    "[options]",
	Help: `Lists all policies, without their rules.

  $ holdfast acl policy list`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		return show(t, flags, func(ctx context.Context, c *api.Client) ([]api.ACLPolicy, error) { return c.ACLPolicies(ctx) }, func(out io.Writer, all []api.ACLPolicy) error {
			w := command.NewTable(out, "NAME", "ID", "DESCRIPTION")
			for _, p := range all {
				w.Printf("%s\t%s\t%s\n", p.Name, p.ID, command.OrDash(p.Description))
			}
			return w.Flush()
		})
	},
}
