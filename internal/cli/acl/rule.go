// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"context"
	"flag"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

const bindingRuleHelp = `A binding rule grants an identity, a role, a policy or a templated policy to the logins of an auth
method that match its selector. Selectors and names use the method's claim mappings.

  $ holdfast acl binding-rule create -method nomad -bind-type service -bind-name '${value.service}'
  $ holdfast acl binding-rule list -method nomad`

func printRule(w io.Writer, r api.ACLBindingRule) error {
	for _, f := range [][2]string{{"ID", r.ID}, {"Auth method", r.AuthMethod}, {"Description", r.Description}, {"Bind type", string(r.BindType)}, {"Bind name", r.BindName},
		{"Bind variable", r.BindVars.Name}, {"Selector", r.Selector}} {
		printField(w, f[0], f[1])
	}
	return nil
}

// defineRule defines the flags of a binding rule's fields. The returned function copies the flags that were set into a
// binding rule.
func defineRule(flags *flag.FlagSet) func(*api.ACLBindingRule) {
	flags.String("bind-name", "", "`name` of what is granted; may contain ${value.FIELD}")
	flags.String("bind-type", "", "`type` of what is granted: service (for a new rule, the default), node, role, policy or templated-policy")
	flags.String("description", "", "`text` that describes the rule")
	flags.String("selector", "", "filter `expression` that a login must match (default: all logins)")
	var variables *api.ACLTemplateVariables
	flags.Func("bind-vars", "`variable` of a templated policy, as name=VALUE; may contain ${value.FIELD}", func(s string) error {
		v, err := parseVariable(s)
		variables = &v
		return err
	})
	return func(r *api.ACLBindingRule) {
		setGiven(flags, map[string]*string{"bind-name": &r.BindName, "bind-type": (*string)(&r.BindType), "description": &r.Description, "selector": &r.Selector})
		if variables != nil {
			r.BindVars = *variables
		} else if r.BindType != api.BindTemplatedPolicy {
			r.BindVars = api.ACLTemplateVariables{}
		}
	}
}

var bindingRuleCreateCommand = command.Command{
	Synopsis: "Create a binding rule",
	Usage:    "-method NAME -bind-name NAME [options]",
	Help: `Creates a binding rule and prints it.

  $ holdfast acl binding-rule create -method ci -bind-type role -bind-name ops -selector 'ops in list.groups'`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		method := flags.String("method", "", "`name` of the auth method")
		apply := defineRule(flags)
		return show(t, flags, func(ctx context.Context, c *api.Client) (api.ACLBindingRule, error) {
			r := api.ACLBindingRule{AuthMethod: *method, BindType: api.BindService}
			if apply(&r); r.AuthMethod == "" || r.BindName == "" {
				return r, command.Usage("-method and -bind-name are required")
			}
			return c.SetACLBindingRule(ctx, r)
		}, printRule)
	},
}

var bindingRuleReadCommand = command.Command{
	Synopsis: "Show a binding rule",
	Usage:    "-id ID [options]",
	Help: `Shows a binding rule.

  $ holdfast acl binding-rule read -id 0f4c9d52-7b1e-4a36-9c85-2d6e1b7a3f90`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		id := flags.String("id", "", "`ID` of the binding rule")
		return show(t, flags, func(ctx context.Context, c *api.Client) (api.ACLBindingRule, error) {
			return read(ctx, "binding rule", "id", *id, c.ACLBindingRule)
		}, printRule)
	},
}

var bindingRuleUpdateCommand = command.Command{
	Synopsis: "Update a binding rule",
	Usage:    "-id ID [options]",
	Help: `Updates the specified fields of a binding rule. Existing tokens keep what they were granted.

  $ holdfast acl binding-rule update -id 0f4c9d52-7b1e-4a36-9c85-2d6e1b7a3f90 -bind-name dev`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		id := flags.String("id", "", "`ID` of the binding rule")
		apply := defineRule(flags)
		return show(t, flags, func(ctx context.Context, c *api.Client) (api.ACLBindingRule, error) {
			r, err := read(ctx, "binding rule", "id", *id, c.ACLBindingRule)
			if err != nil {
				return r, err
			}
			before := r
			apply(&r)
			r, err = c.SetACLBindingRule(ctx, r)
			if err == nil {
				printWayBack(env, before, r)
			}
			return r, err
		}, printRule)
	},
}

var bindingRuleDeleteCommand = command.Command{
	Synopsis: "Delete a binding rule",
	Usage:    "-id ID [options]",
	Help: `Deletes a binding rule. Existing tokens keep what they were granted.

  $ holdfast acl binding-rule delete -id 0f4c9d52-7b1e-4a36-9c85-2d6e1b7a3f90`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		id := flags.String("id", "", "`ID` of the binding rule")
		return deleteAction(env, flags, func(ctx context.Context, c *api.Client) (deletion, error) {
			r, err := read(ctx, "binding rule", "id", *id, c.ACLBindingRule)
			return bindingRuleDeletion(c, r), err
		})
	},
}

var bindingRuleListCommand = command.Command{
	Synopsis: "List binding rules",
	Usage:    "[options]",
	Help: `Lists binding rules.

  $ holdfast acl binding-rule list -method nomad`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		method := flags.String("method", "", "list only the rules of the auth method with this `name`")
		list := func(ctx context.Context, c *api.Client) ([]api.ACLBindingRule, error) {
			return c.ACLBindingRules(ctx, *method)
		}
		return show(t, flags, list, func(out io.Writer, all []api.ACLBindingRule) error {
			w := command.NewTable(out, "ID", "METHOD", "TYPE", "NAME", "SELECTOR")
			for _, r := range all {
				w.Row(r.ID, r.AuthMethod, string(r.BindType), r.BindName, command.OrDash(r.Selector))
			}
			return w.Flush()
		})
	},
}
