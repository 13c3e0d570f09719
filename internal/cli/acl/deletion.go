// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrestore"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// A deletion describes the deletion of one ACL object.
type deletion struct {
	// object names it, as in "the policy app".
	object string
	// users describes what else is affected. It may be nil.
	users func(context.Context) ([]string, error)
	// alwaysSurveyed means that users is cheap enough for a script.
	alwaysSurveyed bool
	remove         func(context.Context) error
	// restore is the command that brings it back, if there is one.
	restore string
	// done is printed on success.
	done string
	// kind and id name the object in Consul's message.
	kind, id string
}

// deleteAction returns the action of a command that deletes the object that lookUp finds.
func deleteAction(env *command.Env, flags *flag.FlagSet, lookUp func(context.Context, *api.Client) (deletion, error)) command.Action {
	t := command.NewTarget(env, flags)
	approval := command.NewApproval(env, flags, command.ProceedUnattended)
	return command.WithoutArgs(func(ctx context.Context) error {
		return t.Perform(ctx, approval, func(ctx context.Context, c *api.Client) (command.Change, error) {
			d, err := lookUp(ctx, c)
			change := command.Change{Question: command.Question{Effects: []string{"This deletes " + d.object + "."}, Text: "Delete it?"}}
			if approval.Prompts() || d.alwaysSurveyed { // a script may delete thousands of objects, and other surveys list all tokens
				change.Survey = d.users
			}
			change.Apply = func(ctx context.Context) error {
				if err := d.remove(ctx); err != nil {
					return err
				}
				if env.Profile.Has(profile.ConsulOutput) {
					d.done = fmt.Sprintf("%s %q deleted successfully", d.kind, d.id)
				}
				fmt.Fprintln(env.Stdout, d.done)
				if d.restore != "" {
					printRestore(env, d.restore)
				}
				return nil
			}
			return change, err
		})
	})
}

func tokenDeletion(c *api.Client, t api.ACLToken) deletion {
	return deletion{
		object: fmt.Sprintf("the token %s (%q; policies: %s; roles: %s)", t.AccessorID, t.Description, command.OrDash(namesOf(t.Policies)), command.OrDash(namesOf(t.Roles))),
		users: func(ctx context.Context) ([]string, error) {
			if own, _ := c.OwnACLToken(ctx); own.AccessorID == t.AccessorID { // fails for a token that is not stored, such as an owner token
				return []string{"Warning: this is the token that you are using."}, nil
			}
			return nil, nil
		},
		remove: func(ctx context.Context) error { return c.DeleteACLToken(ctx, t.AccessorID) },
		kind:   "Token",
		id:     t.AccessorID,
		done:   "Deleted the token " + t.AccessorID + ".",
	}
}

func policyDeletion(c *api.Client, p api.ACLPolicy) deletion {
	return deletion{
		object:         "the policy " + p.Name,
		users:          func(ctx context.Context) ([]string, error) { return dependentsOf(ctx, c, p.ID) },
		alwaysSurveyed: true,
		restore:        aclrestore.Command(p),
		remove:         func(ctx context.Context) error { return c.DeleteACLPolicy(ctx, p.ID) },
		kind:           "Policy",
		id:             p.ID,
		done:           "Deleted the policy " + p.Name + ".",
	}
}

func roleDeletion(c *api.Client, r api.ACLRole) deletion {
	return deletion{
		object: "the role " + r.Name,
		users: func(ctx context.Context) ([]string, error) {
			tokens, err := countTokens(ctx, c, func(t *api.ACLToken) bool { return linksTo(t.Roles, r.ID) })
			if err != nil {
				return nil, err
			}
			return []string{"It is removed from " + tokens + "."}, nil
		},
		remove:  func(ctx context.Context) error { return c.DeleteACLRole(ctx, r.ID) },
		restore: aclrestore.Command(r),
		kind:    "Role",
		id:      r.ID,
		done:    "Deleted the role " + r.Name + ".",
	}
}

func authMethodDeletion(c *api.Client, name string) deletion {
	return deletion{
		object: "the auth method " + name,
		users: func(ctx context.Context) ([]string, error) {
			rules, err := c.ACLBindingRules(ctx, name)
			if err != nil {
				return nil, err
			}
			tokens, err := countTokens(ctx, c, func(t *api.ACLToken) bool { return strings.EqualFold(t.AuthMethod, name) })
			if err != nil {
				return nil, err
			}
			return []string{fmt.Sprintf("%s and %s are deleted with it.", tokens, command.Count(len(rules), "binding rule"))}, nil
		},
		remove: func(ctx context.Context) error { return c.DeleteACLAuthMethod(ctx, name) },
		kind:   "Auth method",
		id:     name,
		done:   "Deleted the auth method " + name + ", with its binding rules and tokens.",
	}
}

func bindingRuleDeletion(c *api.Client, r api.ACLBindingRule) deletion {
	return deletion{
		object:  fmt.Sprintf("the binding rule %s, by which logins with %s get the %s %s", r.ID, r.AuthMethod, r.BindType, r.BindName),
		remove:  func(ctx context.Context) error { return c.DeleteACLBindingRule(ctx, r.ID) },
		restore: aclrestore.Command(r),
		kind:    "Binding rule",
		id:      r.ID,
		done:    "Deleted the binding rule " + r.ID + ".",
	}
}

func linksTo(all []api.ACLLink, id string) bool {
	return slices.ContainsFunc(all, func(l api.ACLLink) bool { return l.ID == id })
}

// countTokens returns the number of matching tokens, with its noun.
func countTokens(ctx context.Context, c *api.Client, matches func(*api.ACLToken) bool) (string, error) {
	all, err := c.ACLTokens(ctx)
	n := 0
	for i := range all {
		if matches(&all[i]) {
			n++
		}
	}
	return command.Count(n, "token"), err
}
