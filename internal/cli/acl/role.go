// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"cmp"
	"context"
	"flag"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

const aclRoleHelp = `A role is a named set of policies that several tokens can share.

  $ holdfast acl role create -name ops -policy-name app -policy-name db
  $ holdfast acl token create -role-name ops`

func printRole(w io.Writer, r api.ACLRole) error {
	services, nodes := namesOfIdentities(r.ServiceIdentities, r.NodeIdentities)
	for _, f := range [][2]string{{"ID", r.ID}, {"Name", r.Name}, {"Description", r.Description}, {"Policies", namesOf(r.Policies)}, {"Service identities", services}, {"Node identities", nodes},
		{"Templates", namesOfTemplates(r.TemplatedPolicies)}} {
		printField(w, f[0], f[1])
	}
	return nil
}

// aclFlags holds the flags that roles and tokens have in common.
type aclFlags struct {
	description string
	policies    links
	templates   templated
	identities
}

func (r *aclFlags) define(flags *flag.FlagSet, what string) {
	flags.StringVar(&r.description, "description", "", what)
	flags.Func("policy-id", "`ID` of a policy to attach; may be repeated", r.policies.addID)
	flags.Func("policy-name", "`name` of a policy to attach; may be repeated", r.policies.addName)
	r.identities.define(flags, "")
	r.templates.define(flags)
}

// apply overwrites only the fields whose flags were set.
func (r *aclFlags) apply(flags *flag.FlagSet, description *string, policies *[]api.ACLLink, services *[]api.ACLServiceIdentity, nodes *[]api.ACLNodeIdentity,
	templates *[]api.ACLTemplatedPolicy) {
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
		case "templated-policy", "var":
			*templates = r.templates
		}
	})
}

func (r *aclFlags) applyToRole(flags *flag.FlagSet, to *api.ACLRole) {
	r.apply(flags, &to.Description, &to.Policies, &to.ServiceIdentities, &to.NodeIdentities, &to.TemplatedPolicies)
}

var aclRoleCreateCommand = command.Command{
	Synopsis: "Create a role",
	Usage:    "-name NAME [options]",
	Help: `Creates a role and prints it.

  $ holdfast acl role create -name ops -policy-name app`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		var with aclFlags
		with.define(flags, "`description` of the role")
		name := flags.String("name", "", "`name` of the role")
		return show(t, flags, func(ctx context.Context, c *api.Client) (api.ACLRole, error) {
			r := api.ACLRole{Name: *name}
			if *name == "" {
				return r, command.Usage("-name is required for a role")
			}
			with.applyToRole(flags, &r)
			return c.SetACLRole(ctx, r)
		}, printRole)
	},
}

var aclRoleReadCommand = command.Command{
	Synopsis: "Show a role",
	Usage:    "-id ID | -name NAME [options]",
	Help: `Shows a role.

  $ holdfast acl role read -name ops`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		w := newSelector(env, flags, "role")
		return show(t, flags, func(ctx context.Context, c *api.Client) (api.ACLRole, error) {
			return w.role(ctx, c)
		}, printRole)
	},
}

var aclRoleUpdateCommand = command.Command{
	Synopsis: "Update a role",
	Usage:    "-id ID | -name NAME [options]",
	Help: `Updates the specified fields of a role. Specified policies replace the existing ones.

  $ holdfast acl role update -name ops -policy-name app -policy-name db`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		w := newSelector(env, flags, "role")
		var with aclFlags
		with.define(flags, "`description` of the role")
		name := flags.String("new-name", "", "new `name`")
		noMerge := noMergeFlag(env, flags)
		return show(t, flags, func(ctx context.Context, c *api.Client) (api.ACLRole, error) {
			w.takeNewName(name)
			r, err := w.role(ctx, c)
			if err != nil {
				return r, err
			}
			stored := r
			if *noMerge {
				r = api.ACLRole{ID: r.ID, Name: r.Name}
			}
			before := r
			with.applyToRole(flags, &r)
			if env.Profile.Has(profile.MergedRoles) {
				mergeRole(&before, &r)
			}
			r.Name = cmp.Or(*name, r.Name)
			r, err = c.SetACLRole(ctx, r)
			if err == nil {
				printWayBack(env, stored, r)
			}
			return r, err
		}, printRole)
	},
}

var aclRoleDeleteCommand = command.Command{
	Synopsis: "Delete a role",
	Usage:    "-id ID | -name NAME [options]",
	Help: `Deletes a role. Tokens that use it lose its policies.

  $ holdfast acl role delete -name ops`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		w := newSelector(env, flags, "role")
		return deleteAction(env, flags, func(ctx context.Context, c *api.Client) (deletion, error) {
			r, err := w.role(ctx, c)
			return roleDeletion(c, r), err
		})
	},
}

var aclRoleListCommand = command.Command{
	Synopsis: "List roles",
	Usage:    "[options]",
	Help: `Lists all roles with their policies.

  $ holdfast acl role list`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		return show(t, flags, func(ctx context.Context, c *api.Client) ([]api.ACLRole, error) { return c.ACLRoles(ctx) }, func(out io.Writer, all []api.ACLRole) error {
			w := command.NewTable(out, "NAME", "ID", "POLICIES", "DESCRIPTION")
			for _, r := range all {
				w.Printf("%s\t%s\t%s\t%s\n", r.Name, r.ID, command.OrDash(namesOf(r.Policies)), command.OrDash(r.Description))
			}
			return w.Flush()
		})
	},
}
