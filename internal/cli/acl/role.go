// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"context"
	"flag"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

const aclRoleHelp = `A role is a named set of policies that several tokens can share.

  $ holdfast acl role create -name ops -policy-name app -policy-name db
  $ holdfast acl token create -role-name ops`

func printRole(env *command.Env, asJSON bool, r *api.ACLRole) error {
	if asJSON {
		return command.PrintJSON(env.Stdout, r)
	}
	services, nodes := namesOfIdentities(r.ServiceIdentities, r.NodeIdentities)
	for _, f := range [][2]string{{"ID", r.ID}, {"Name", r.Name}, {"Description", r.Description}, {"Policies", namesOf(r.Policies)}, {"Service identities", services}, {"Node identities", nodes}} {
		printField(env.Stdout, f[0], f[1])
	}
	return nil
}

// aclFlags holds the flags that roles and tokens have in common.
type aclFlags struct {
	description string
	policies    links
	identities
}

func (r *aclFlags) define(flags *flag.FlagSet, what string) {
	flags.StringVar(&r.description, "description", "", what)
	flags.Var(r.policies.byID(), "policy-id", "`ID` of a policy to attach; may be repeated")
	flags.Var(r.policies.byName(), "policy-name", "`name` of a policy to attach; may be repeated")
	r.identities.define(flags)
}

// apply overwrites only the fields whose flags were set.
func (r *aclFlags) apply(flags *flag.FlagSet, description *string, policies *[]api.ACLLink, services *[]api.ACLServiceIdentity, nodes *[]api.ACLNodeIdentity) {
	flags.Visit(func(f *flag.Flag) {
		switch f.Name {
		case "description":
			*description = r.description
		case "policy-id", "policy-name":
			*policies = r.policies
		case "service-identity":
			*services = r.services
		case "node-identity":
			*nodes = r.nodes
		}
	})
}

func (r *aclFlags) applyToRole(flags *flag.FlagSet, to *api.ACLRole) {
	r.apply(flags, &to.Description, &to.Policies, &to.ServiceIdentities, &to.NodeIdentities)
}

var aclRoleCreateCommand = command.Command{
	Synopsis: "Create a role",
	Usage:    "-name NAME [options]",
	Help: `Creates a role and prints it.

  $ holdfast acl role create -name ops -policy-name app`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		var t command.Target
		t.Define(env, flags)
		var with aclFlags
		with.define(flags, "`description` of the role")
		name := flags.String("name", "", "`name` of the role")
		asJSON := flags.Bool("json", false, "print JSON")
		return t.Change(func(ctx context.Context, c *api.Client) error {
			if *name == "" {
				return command.Usage("-name is required for a role")
			}
			r := api.ACLRole{Name: *name}
			with.applyToRole(flags, &r)
			r, err := c.SetACLRole(ctx, r)
			if err != nil {
				return err
			}
			return printRole(env, *asJSON, &r)
		})
	},
}

var aclRoleReadCommand = command.Command{
	Synopsis: "Show a role",
	Usage:    "-id ID | -name NAME [options]",
	Help: `Shows a role.

  $ holdfast acl role read -name ops`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		var t command.Target
		t.Define(env, flags)
		w := selector{kind: "role"}
		w.define(flags)
		asJSON := flags.Bool("json", false, "print JSON")
		return t.Change(func(ctx context.Context, c *api.Client) error {
			r, err := find(ctx, &w, c.ACLRole, c.ACLRoleByName)
			if err != nil {
				return err
			}
			return printRole(env, *asJSON, &r)
		})
	},
}

var aclRoleUpdateCommand = command.Command{
	Synopsis: "Update a role",
	Usage:    "-id ID | -name NAME [options]",
	Help: `Updates the specified fields of a role. Specified policies replace the existing ones.

  $ holdfast acl role update -name ops -policy-name app -policy-name db`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		var t command.Target
		t.Define(env, flags)
		w := selector{kind: "role"}
		w.define(flags)
		var with aclFlags
		with.define(flags, "`description` of the role")
		name := flags.String("new-name", "", "new `name`")
		asJSON := flags.Bool("json", false, "print JSON")
		return t.Change(func(ctx context.Context, c *api.Client) error {
			r, err := find(ctx, &w, c.ACLRole, c.ACLRoleByName)
			if err != nil {
				return err
			}
			if with.applyToRole(flags, &r); *name != "" {
				r.Name = *name
			}
			if r, err = c.SetACLRole(ctx, r); err != nil {
				return err
			}
			return printRole(env, *asJSON, &r)
		})
	},
}

var aclRoleDeleteCommand = command.Command{
	Synopsis: "Delete a role",
	Usage:    "-id ID | -name NAME [options]",
	Help: `Deletes a role. Tokens that use it lose its policies.

  $ holdfast acl role delete -name ops`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		var t command.Target
		t.Define(env, flags)
		w := selector{kind: "role"}
		w.define(flags)
		return t.Change(func(ctx context.Context, c *api.Client) error {
			r, err := find(ctx, &w, c.ACLRole, c.ACLRoleByName)
			if err == nil {
				err = c.DeleteACLRole(ctx, r.ID)
			}
			if err != nil {
				return err
			}
			fmt.Fprintf(env.Stdout, "Deleted the role %s.\n", r.Name)
			return nil
		})
	},
}

var aclRoleListCommand = command.Command{
	Synopsis: "List roles",
	Usage:    "[options]",
	Help: `Lists all roles with their policies.

  $ holdfast acl role list`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		var t command.Target
		t.Define(env, flags)
		return command.Show(&t, flags, func(ctx context.Context, c *api.Client) ([]api.ACLRole, error) { return c.ACLRoles(ctx) }, func(all []api.ACLRole) error {
			w := command.NewTable(env.Stdout)
			w.Row("NAME", "ID", "POLICIES", "DESCRIPTION")
			for _, r := range all {
				w.Printf("%s\t%s\t%s\t%s\n", r.Name, r.ID, command.OrDash(namesOf(r.Policies)), command.OrDash(r.Description))
			}
			return w.Flush()
		})
	},
}
