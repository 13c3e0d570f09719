// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"context"
	"flag"
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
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

func printPolicy(env *command.Env, asJSON bool, p *api.ACLPolicy) error {
	for _, warning := range aclrules.Warnings(p.Rules) {
		fmt.Fprintf(env.Stderr, "Warning: %s.\n", warning)
	}
	if asJSON {
		return command.PrintJSON(env.Stdout, p)
	}
	printField(env.Stdout, "ID", p.ID)
	printField(env.Stdout, "Name", p.Name)
	printField(env.Stdout, "Description", p.Description)
	printField(env.Stdout, "Datacenters", strings.Join(p.Datacenters, ", "))
	if p.Rules != "" {
		fmt.Fprintf(env.Stdout, "Rules:\n%s\n", printable.Text(strings.TrimSpace(p.Rules)))
	}
	return nil
}

var aclPolicyCreateCommand = command.Command{
	Synopsis: "Create a policy",
	Usage:    "-name NAME [options]",
	Help: `Creates a policy and prints it.

  $ holdfast acl policy create -name app -rules 'key_prefix "app/" { policy = "write" }'
  $ holdfast acl policy create -name app -rules @app.hcl`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		var t command.Target
		t.Define(env, flags)
		var p api.ACLPolicy
		flags.StringVar(&p.Name, "name", "", "`name` of the policy")
		flags.StringVar(&p.Description, "description", "", "description, as free `text`")
		rules := flags.String("rules", "", "the `rules`, @FILE, or - for standard input")
		flags.Func("valid-datacenter", "`datacenter` in which the policy applies; may be repeated (default: all)", func(s string) error { p.Datacenters = append(p.Datacenters, s); return nil })
		asJSON := flags.Bool("json", false, "print JSON")
		return t.Change(func(ctx context.Context, c *api.Client) (err error) {
			if p.Name == "" {
				return command.Usage("-name is required for a policy")
			}
			if p.Rules, err = textOf(env, *rules); err != nil {
				return err
			}
			made, err := c.SetACLPolicy(ctx, p)
			if err != nil {
				return err
			}
			return printPolicy(env, *asJSON, &made)
		})
	},
}

var aclPolicyReadCommand = command.Command{
	Synopsis: "Show a policy",
	Usage:    "-id ID | -name NAME [options]",
	Help: `Shows a policy with its rules.

  $ holdfast acl policy read -name app`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		var t command.Target
		t.Define(env, flags)
		w := selector{kind: "policy"}
		w.define(flags)
		asJSON := flags.Bool("json", false, "print JSON")
		return t.Change(func(ctx context.Context, c *api.Client) error {
			p, err := find(ctx, &w, c.ACLPolicy, c.ACLPolicyByName)
			if err != nil {
				return err
			}
			return printPolicy(env, *asJSON, &p)
		})
	},
}

var aclPolicyUpdateCommand = command.Command{
	Synopsis: "Update a policy",
	Usage:    "-id ID | -name NAME [options]",
	Help: `Updates the specified fields of a policy. The change applies to every token that uses it.

  $ holdfast acl policy update -name app -rules @app.hcl`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		var t command.Target
		t.Define(env, flags)
		w := selector{kind: "policy"}
		w.define(flags)
		name := flags.String("new-name", "", "new `name`")
		description := flags.String("description", "", "description, as free `text`")
		rules := flags.String("rules", "", "the `rules`, @FILE, or - for standard input")
		asJSON := flags.Bool("json", false, "print JSON")
		return t.Change(func(ctx context.Context, c *api.Client) error {
			p, err := find(ctx, &w, c.ACLPolicy, c.ACLPolicyByName)
			if err != nil {
				return err
			}
			given := map[string]bool{}
			flags.Visit(func(f *flag.Flag) { given[f.Name] = true })
			if given["rules"] {
				if p.Rules, err = textOf(env, *rules); err != nil {
					return err
				}
			}
			if given["description"] {
				p.Description = *description
			}
			if *name != "" {
				p.Name = *name
			}
			if p, err = c.SetACLPolicy(ctx, p); err != nil {
				return err
			}
			return printPolicy(env, *asJSON, &p)
		})
	},
}

var aclPolicyDeleteCommand = command.Command{
	Synopsis: "Delete a policy",
	Usage:    "-id ID | -name NAME [options]",
	Help: `Deletes a policy. Tokens and roles that use it lose its permissions.

  $ holdfast acl policy delete -name app`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		var t command.Target
		t.Define(env, flags)
		w := selector{kind: "policy"}
		w.define(flags)
		return t.Change(func(ctx context.Context, c *api.Client) error {
			p, err := find(ctx, &w, c.ACLPolicy, c.ACLPolicyByName)
			if err == nil {
				err = c.DeleteACLPolicy(ctx, p.ID)
			}
			if err != nil {
				return err
			}
			fmt.Fprintf(env.Stdout, "Deleted the policy %s.\n", p.Name)
			return nil
		})
	},
}

var aclPolicyListCommand = command.Command{
	Synopsis: "List policies",
	Usage:    "[options]",
	Help: `Lists all policies, without their rules.

  $ holdfast acl policy list`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		var t command.Target
		t.Define(env, flags)
		return command.Show(&t, flags, func(ctx context.Context, c *api.Client) ([]api.ACLPolicy, error) { return c.ACLPolicies(ctx) }, func(all []api.ACLPolicy) error {
			w := command.NewTable(env.Stdout)
			w.Row("NAME", "ID", "DESCRIPTION")
			for _, p := range all {
				w.Printf("%s\t%s\t%s\n", p.Name, p.ID, command.OrDash(p.Description))
			}
			return w.Flush()
		})
	},
}
